package policy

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
)

// This file takes notes about a request in the sample. It evaluates no attribute that the rules have not needed, because
// that could read a body or verify a token. It stops looking for what is proven.

// A sample is kept from Plan, which has the request, until Count.
type sample struct {
	evidence.Notes
	proofs     []*evidence.Proof // those that the request gives
	scratch    []byte
	candidates []int // of watch.byRoute
}

func (s *sample) reset() {
	s.Reset()
	s.proofs = s.proofs[:0]
}

// prove lets the request count once for a proof.
func (s *sample) prove(p *evidence.Proof) {
	if !p.IsSettled() && !slices.Contains(s.proofs, p) {
		s.proofs = append(s.proofs, p)
	}
}

// add takes a value that was appended to scratch.
func (s *sample) add(kind evidence.Kind, name string, value []byte) {
	s.scratch = value
	s.Add(kind, name, value)
}

func (plan *Plan) pickSample() {
	w, l := plan.policy.watch.Load(), &plan.lookup
	if w == nil {
		return
	}
	if plan.takesExtraPick(w) {
		plan.takeSample(w, 1)
	} else if weight := w.picker.Pick(l.Now, w.vocabulary.Classify(&l.Targets[0])); weight > 0 {
		plan.takeSample(w, weight)
	}
}

// maxExtraPicks bounds watchedAttribute.extraPicks, because one client alone never settles a proof.
const maxExtraPicks = 1000

// takesExtraPick reports whether the request has an attribute that is not proven. The sample of a busy node could miss a
// rare one.
func (plan *Plan) takesExtraPick(w *watch) bool {
	for i := range w.attributes {
		if a := &w.attributes[i]; plan.helpsToProve(a) && a.extraPicks.Load() < maxExtraPicks {
			a.extraPicks.Add(1)
			return true
		}
	}
	return false
}

func (plan *Plan) helpsToProve(a *watchedAttribute) bool {
	return a.search != nil && !a.wasPresent.IsSettled() && plan.lookup.Values[a.index].State == request.Present
}

func (plan *Plan) takeSample(w *watch, weight uint32) {
	s := &plan.sample
	address, isProxy := plan.clientAddress()
	s.Weight, s.Caller = weight, plan.hashOfCaller(address)
	s.Origin = s.Caller
	if address.IsValid() && !isProxy {
		s.Origin = s.hashOfAddress(address)
	}
	if plan.lookup.Targets[0].HasPath() {
		plan.noteRoute(w)
	}
	if plan.exemptBy != nil {
		plan.noteExemption(w, address)
		return
	}
	s.Add(evidence.Traffic, "", nil)
	plan.noteAttributes(w)
	isByAddress := func(c contribution) bool { return slices.ContainsFunc(c.by.Parts, plan.policy.IsNetwork) }
	switch {
	case w.hasClient.IsSettled() || !slices.ContainsFunc(plan.applied, isByAddress):
	case isProxy:
		s.add(evidence.Proxies, "", address.AppendTo(s.scratch[:0]))
		plan.noteAgent("")
	default:
		s.prove(&w.hasClient)
	}
}

// noteAgent notes what tells a proxy from a single client: the programs behind it.
func (plan *Plan) noteAgent(name string) {
	s, header := &plan.sample, plan.lookup.Request.Header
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
func (plan *Plan) clientAddress() (address netip.Addr, isProxy bool) {
	r, clients := plan.lookup.Request, &plan.policy.identity.ClientIP
	address, header := clients.Find(r)
	if given, ok := r.Given("ip"); ok && caller.ParseAddr(given) != address { // a replay gives the peer's by name
		return caller.ParseAddr(given), false
	}
	if header != "" { // an internal client has an address in `private` too
		return address, !address.IsLoopback() && plan.policy.ListsPeer(address)
	}
	return address, address.IsValid() && !r.UntrustedPeer && clients.Trusts(address, 1+r.PeerHop)
}

// hashOfCaller identifies the caller by the first of the policy's keys that the request has, or else by its address.
func (plan *Plan) hashOfCaller(address netip.Addr) uint32 {
	l, s := &plan.lookup, &plan.sample
	for _, key := range plan.policy.unlimitedKeys {
		if len(key.Parts) == 0 || key.Parts[0] == callers.IPAttribute {
			continue
		}
		if s.scratch = l.AppendIdentity(s.scratch[:0], key.Parts[0]); len(s.scratch) > 0 {
			return crc32.ChecksumIEEE(s.scratch)
		}
	}
	return s.hashOfAddress(address)
}

func (s *sample) hashOfAddress(address netip.Addr) uint32 {
	s.scratch = address.AppendTo(s.scratch[:0])
	return crc32.ChecksumIEEE(s.scratch)
}

// noteStatus notes the response to a request under a rule with outcomes.
func (s *sample) noteStatus(rule *Rule, watched *watchedRule, status int) {
	if rule.Outcomes.Count(status) {
		watched.hasCountedStatus.Add(&s.Notes, http.StatusOK) // a 404 proves a rule that counts it
	}
	s.add(evidence.Statuses, rule.Name, strconv.AppendInt(s.scratch[:0], int64(status), 10))
}

func (plan *Plan) noteAttributes(w *watch) {
	l, s := &plan.lookup, &plan.sample
	for i := range w.attributes {
		a := &w.attributes[i]
		name := l.Attributes[a.index].Name
		if a.showsValues {
			plan.noteValues(a.index)
		}
		if plan.helpsToProve(a) {
			s.prove(&a.wasPresent)
		}
		if a.search != nil && l.Values[a.index].State == request.Absent && !a.wasPresent.IsSettled() {
			if text, found := l.AppendLookalike(s.scratch[:0], a.search); found {
				s.add(evidence.Lookalikes, name, text)
			}
		}
	}
	if result := l.TokenSoFar(); result.SuggestsMisconfiguration() && !w.hasValidToken.IsSettled() {
		s.add(evidence.RejectedTokens, "", append(s.scratch[:0], result.Reason()...))
	}
	for i := range w.tables {
		if t := &w.tables[i]; l.TablesWithoutRow.Has(t.index) && !t.hadRow.IsSettled() {
			s.Add(evidence.Misses, l.Tables[t.index].Name, nil)
		}
	}
}

// maxItems bounds the items of a list that are noted.
const maxItems = 64

// noteValues notes what conditions compare: the value of an attribute, or each of its items.
func (plan *Plan) noteValues(attribute int) {
	l, s := &plan.lookup, &plan.sample
	name := l.Attributes[attribute].Name
	items := l.ItemsSoFar(attribute)
	if value, ok := l.ValueSoFar(attribute); ok && len(items) == 0 {
		s.Add(evidence.Values, name, value)
	}
	for i, item := range items[:min(len(items), maxItems)] {
		s.add(evidence.Values, name, append(s.scratch[:0], item...))
		if i > 0 {
			s.Add(evidence.FurtherItems, name, nil)
		}
	}
}

// noteRoute notes the patterns that match, and the route if some are not proven.
func (plan *Plan) noteRoute(w *watch) {
	l, s := &plan.lookup, &plan.sample
	unproven := w.fromFirstUnproven()
	if len(unproven) == 0 {
		return
	}
	isNamed := plan.noteMatches(w)
	if plan.exemptBy != nil || w.isWholePathSecret {
		return
	}
	t := &l.Targets[0]
	s.add(evidence.Roots, "", t.AppendRoot(s.scratch[:0], w.publicWords))
	if isNamed {
		return
	}
	plan.addGuessedRoute(w, evidence.OtherRoutes, "")
	for i := range unproven {
		p := &unproven[i]
		if p.hasMatched.IsSettled() || slices.Contains(s.proofs, &p.hasMatched) {
			continue
		}
		if route, kind := p.AppendNear(s.scratch[:0], t, w.publicWords); kind != "" {
			s.add(kind, p.Text, route)
		}
	}
}

// fromFirstUnproven returns the patterns from the first one that is not known to match.
func (w *watch) fromFirstUnproven() []watchedPattern {
	first := w.provenBefore.Load()
	for first < int64(len(w.patterns)) && w.patterns[first].hasMatched.IsSettled() {
		first++
		w.provenBefore.Store(first)
	}
	return w.patterns[first:]
}

// noteMatches reports whether a pattern names the request's route. Then the policy's author knows that route.
func (plan *Plan) noteMatches(w *watch) (isNamed bool) {
	l, s := &plan.lookup, &plan.sample
	for k := 0; k < len(l.Targets) && !w.hasHost.IsSettled(); k++ {
		if slices.ContainsFunc(w.withHost, func(p *pattern.Pattern) bool { return p.NamesHostOf(&l.Targets[k]) }) {
			s.prove(&w.hasHost)
		}
	}
	s.candidates = w.byRoute.Find(s.candidates, l.Targets)
	for _, i := range s.candidates {
		p := &w.patterns[i]
		for k := range l.Targets {
			if p.Match(&l.Targets[k], l.IgnoreCase) != pattern.Unmatched {
				s.prove(&p.hasMatched)
				isNamed = isNamed || p.NamesRoute() || p.NamesPartOfAPI()
			}
		}
	}
	return isNamed
}

func (plan *Plan) addGuessedRoute(w *watch, kind evidence.Kind, name string) {
	s := &plan.sample
	s.add(kind, name, plan.lookup.Targets[0].AppendRoute(s.scratch[:0], w.publicWords))
}

func (plan *Plan) noteExemption(w *watch, address netip.Addr) {
	var e *findings.Exemption
	for i := range plan.policy.allExempt {
		if &plan.policy.allExempt[i] == plan.exemptBy {
			e = w.exemptions[i]
		}
	}
	if e == nil {
		return
	}
	plan.addGuessedRoute(w, evidence.ExemptRoutes, e.Text)
	if s := &plan.sample; e.Reach == findings.Network {
		s.add(evidence.ExemptAddresses, e.Text, address.AppendTo(s.scratch[:0]))
		plan.noteAgent(e.Text)
	}
}
