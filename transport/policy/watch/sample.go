package watch

import (
	"hash/crc32"
	"net/http"
	"net/netip"
	"slices"
	"strconv"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/diagnosis/evidence"
	"github.com/stint-limiter/stint/transport/diagnosis/findings"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
)

// This file takes notes about a request in the sample. It evaluates no attribute that the rules have not needed, because
// that could read a body or verify a token. It stops looking for what is proven.

// A Request is what a plan knows of its request, while it still has it.
type Request struct {
	Policy      *spec.Policy
	Lookup      *callers.Lookup
	ExemptBy    *callers.Exemption // points into Policy.AllExempt, or is nil
	IsByAddress bool               // a rule counts it by the client's address or network
}

// A Sample keeps the notes about a request from [Watch.Note] until [Watch.CountEvidence]. The zero value has none.
type Sample struct {
	notes      evidence.Notes    // their Weight is 0 unless the request is in the sample
	proofs     []*evidence.Proof // those that the request gives
	scratch    []byte
	candidates []int // of Watch.byRoute
}

// Reset drops the notes, and keeps their memory for the next request.
func (s *Sample) Reset() {
	s.notes.Reset()
	s.proofs = s.proofs[:0]
}

// prove lets the request count once for a proof.
func (s *Sample) prove(p *evidence.Proof) {
	if !p.IsSettled() && !slices.Contains(s.proofs, p) {
		s.proofs = append(s.proofs, p)
	}
}

// add takes a value that was appended to scratch.
func (s *Sample) add(kind evidence.Kind, name string, value []byte) {
	s.scratch = value
	s.notes.Add(kind, name, value)
}

// Pick returns the number of requests that this one stands for, or 0 if it is not in the sample.
func (w *Watch) Pick(l *callers.Lookup) (weight uint32) {
	if w.takesExtraPick(l) {
		return 1
	}
	return w.picker.Pick(l.Now, w.vocabulary.Classify(&l.Targets[0]))
}

// maxExtraPicks bounds watchedAttribute.extraPicks, because one client alone never settles a proof.
const maxExtraPicks = 1000

// takesExtraPick reports whether the request has an attribute that is not proven. The sample of a busy node could miss a
// rare one.
func (w *Watch) takesExtraPick(l *callers.Lookup) bool {
	for i := range w.attributes {
		if a := &w.attributes[i]; a.isHelpedBy(l) && a.extraPicks.Load() < maxExtraPicks {
			a.extraPicks.Add(1)
			return true
		}
	}
	return false
}

// isHelpedBy reports whether a request helps to prove that callers send the attribute.
func (a *watchedAttribute) isHelpedBy(l *callers.Lookup) bool {
	return a.search != nil && !a.wasPresent.IsSettled() && l.Values[a.index].State == request.Present
}

// Note takes notes about a request that stands for weight requests.
func (w *Watch) Note(r Request, weight uint32, into *Sample) {
	n := noter{Request: r, watch: w, sample: into}
	n.note(weight)
}

// A noter takes the notes about one request.
type noter struct {
	Request
	watch  *Watch
	sample *Sample
}

func (n *noter) note(weight uint32) {
	s := n.sample
	address, isProxy := n.clientAddress()
	s.notes.Weight, s.notes.Caller = weight, n.hashOfCaller(address)
	s.notes.Origin = s.notes.Caller
	if address.IsValid() && !isProxy {
		s.notes.Origin = s.hashOfAddress(address)
	}
	if n.Lookup.Targets[0].HasPath() {
		n.noteRoute()
	}
	if n.ExemptBy != nil {
		n.noteExemption(address)
		return
	}
	s.notes.Add(evidence.Traffic, "", nil)
	n.noteAttributes()
	switch {
	case n.watch.hasClient.IsSettled() || !n.IsByAddress:
	case isProxy:
		s.add(evidence.Proxies, "", address.AppendTo(s.scratch[:0]))
		n.noteAgent("")
	default:
		s.prove(&n.watch.hasClient)
	}
}

// noteAgent notes what tells a proxy from a single client: the programs behind it.
func (n *noter) noteAgent(name string) {
	s, header := n.sample, n.Lookup.Request.Header
	if header == nil {
		return
	}
	if agents := header("User-Agent"); len(agents) > 0 {
		s.scratch = append(s.scratch[:0], agents[0][:min(len(agents[0]), maxAgent)]...)
		hash := crc32.ChecksumIEEE(s.scratch)
		s.add(evidence.Agents, name, strconv.AppendUint(s.scratch[:0], uint64(hash), 16))
	}
}

// maxAgent bounds the part of a User-Agent that is read, in bytes.
const maxAgent = 256

// clientAddress returns the address that the request counts as. isProxy means that the policy trusts it as one.
func (n *noter) clientAddress() (address netip.Addr, isProxy bool) {
	r, clients := n.Lookup.Request, &n.Policy.Identity.ClientIP
	address, header := clients.Find(r)
	if given, ok := r.Given("ip"); ok && caller.ParseAddr(given) != address { // a replay gives the peer's by name
		return caller.ParseAddr(given), false
	}
	if header != "" { // an internal client has an address in `private` too
		return address, !address.IsLoopback() && clients.Lists(address)
	}
	return address, address.IsValid() && !r.UntrustedPeer && clients.Trusts(address, 1+r.PeerHop)
}

// hashOfCaller identifies the caller by the first of the policy's keys that the request has, or else by its address.
func (n *noter) hashOfCaller(address netip.Addr) uint32 {
	l, s := n.Lookup, n.sample
	for _, key := range n.Policy.CallerKeys {
		if len(key.Parts) == 0 || key.Parts[0] == callers.IPAttribute {
			continue
		}
		if s.scratch = l.AppendIdentity(s.scratch[:0], key.Parts[0]); len(s.scratch) > 0 {
			return crc32.ChecksumIEEE(s.scratch)
		}
	}
	return s.hashOfAddress(address)
}

func (s *Sample) hashOfAddress(address netip.Addr) uint32 {
	s.scratch = address.AppendTo(s.scratch[:0])
	return crc32.ChecksumIEEE(s.scratch)
}

// noteStatus notes the response to a request under a rule with outcomes.
func (s *Sample) noteStatus(rule *spec.Rule, watched *watchedRule, status int) {
	if rule.Outcomes.Count(status) {
		watched.hasCountedStatus.Add(&s.notes, http.StatusOK) // a 404 proves a rule that counts it
	}
	s.add(evidence.Statuses, rule.Name, strconv.AppendInt(s.scratch[:0], int64(status), 10))
}

func (n *noter) noteAttributes() {
	l, s := n.Lookup, n.sample
	for i := range n.watch.attributes {
		a := &n.watch.attributes[i]
		name := l.Attributes[a.index].Name
		if a.showsValues {
			n.noteValues(a.index)
		}
		if a.isHelpedBy(l) {
			s.prove(&a.wasPresent)
		}
		n.noteSender(a)
		if a.search != nil && l.Values[a.index].State == request.Absent && !a.wasPresent.IsSettled() {
			if text, found := l.AppendLookalike(s.scratch[:0], a.search); found {
				s.add(evidence.Lookalikes, name, text)
			}
		}
	}
	if result := l.TokenSoFar(); result.SuggestsMisconfiguration() && !n.watch.hasValidToken.IsSettled() {
		s.add(evidence.RejectedTokens, "", append(s.scratch[:0], result.Reason()...))
	}
	for i := range n.watch.tables {
		if t := &n.watch.tables[i]; l.TablesWithoutRow.Has(t.index) && !t.hadRow.IsSettled() {
			s.notes.Add(evidence.Misses, l.Tables[t.index].Name, nil)
		}
	}
}

// noteSender notes whether a header that identifies the caller is from a trusted proxy.
func (n *noter) noteSender(a *watchedAttribute) {
	l := n.Lookup
	if a.keyHeader == "" || a.wasBelieved.IsSettled() || l.Request.Header == nil || len(l.Request.Header(a.keyHeader)) == 0 {
		return
	}
	if l.KeyIsUntrusted(a.index) {
		n.sample.notes.Add(evidence.IgnoredHeaders, l.Attributes[a.index].Name, nil)
	} else {
		n.sample.prove(&a.wasBelieved)
	}
}

// maxItems bounds the items of a list that are noted.
const maxItems = 64

// noteValues notes what conditions compare: the value of an attribute, or each of its items.
func (n *noter) noteValues(attribute int) {
	l, s := n.Lookup, n.sample
	name := l.Attributes[attribute].Name
	items := l.ItemsSoFar(attribute)
	if value, ok := l.ValueSoFar(attribute); ok && len(items) == 0 {
		s.notes.Add(evidence.Values, name, value)
	}
	for i, item := range items[:min(len(items), maxItems)] {
		s.add(evidence.Values, name, append(s.scratch[:0], item...))
		if i > 0 {
			s.notes.Add(evidence.FurtherItems, name, nil)
		}
	}
}

// noteRoute notes the patterns that match, and the route if some are not proven.
func (n *noter) noteRoute() {
	l, s := n.Lookup, n.sample
	unproven := n.watch.fromFirstUnproven()
	if len(unproven) == 0 {
		return
	}
	isNamed := n.noteMatches()
	if n.ExemptBy != nil || n.watch.isWholePathSecret {
		return
	}
	t := &l.Targets[0]
	s.add(evidence.Roots, "", t.AppendRoot(s.scratch[:0], n.watch.publicWords))
	if isNamed {
		return
	}
	n.addGuessedRoute(evidence.OtherRoutes, "")
	for i := range unproven {
		p := &unproven[i]
		if p.hasMatched.IsSettled() || slices.Contains(s.proofs, &p.hasMatched) {
			continue
		}
		if route, kind := p.AppendNear(s.scratch[:0], t, n.watch.publicWords); kind != "" {
			s.add(kind, p.Text, route)
		}
	}
}

// fromFirstUnproven returns the patterns from the first one that is not known to match.
func (w *Watch) fromFirstUnproven() []watchedPattern {
	first := w.provenBefore.Load()
	for first < int64(len(w.patterns)) && w.patterns[first].hasMatched.IsSettled() {
		first++
		w.provenBefore.Store(first)
	}
	return w.patterns[first:]
}

// noteMatches reports whether a pattern names the request's route. Then the policy's author knows that route.
func (n *noter) noteMatches() (isNamed bool) {
	l, s := n.Lookup, n.sample
	for k := 0; k < len(l.Targets) && !n.watch.hasHost.IsSettled(); k++ {
		if slices.ContainsFunc(n.watch.withHost, func(p *pattern.Pattern) bool { return p.NamesHostOf(&l.Targets[k]) }) {
			s.prove(&n.watch.hasHost)
		}
	}
	s.candidates = n.watch.byRoute.Find(s.candidates, l.Targets)
	for _, i := range s.candidates {
		p := &n.watch.patterns[i]
		for k := range l.Targets {
			if p.Match(&l.Targets[k], l.IgnoreCase) != pattern.Unmatched {
				s.prove(&p.hasMatched)
				isNamed = isNamed || p.NamesRoute() || p.NamesPartOfAPI()
			}
		}
	}
	return isNamed
}

func (n *noter) addGuessedRoute(kind evidence.Kind, name string) {
	s := n.sample
	s.add(kind, name, n.Lookup.Targets[0].AppendRoute(s.scratch[:0], n.watch.publicWords))
}

func (n *noter) noteExemption(address netip.Addr) {
	var e *findings.Exemption
	for i := range n.Policy.AllExempt {
		if &n.Policy.AllExempt[i] == n.ExemptBy {
			e = n.watch.exemptions[i]
		}
	}
	if e == nil {
		return
	}
	n.addGuessedRoute(evidence.ExemptRoutes, e.Text)
	if s := n.sample; e.Reach == findings.Network {
		s.add(evidence.ExemptAddresses, e.Text, address.AppendTo(s.scratch[:0]))
		n.noteAgent(e.Text)
	}
}
