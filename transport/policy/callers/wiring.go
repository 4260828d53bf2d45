package callers

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// This file says what the attributes of a request depend on. See package setupcheck.

// maxForwarded bounds the addresses that are reported of one header.
const maxForwarded = 8

// DescribeAddress says how the client's address of a request is found.
func (p *Config) DescribeAddress(r *request.Request) *setupcheck.Address {
	a := &setupcheck.Address{Reads: p.ClientIP.Headers}
	if given, ok := r.Given("ip"); ok {
		a.Counted = caller.ParseAddr(strings.TrimSpace(given))
	} else {
		a.Peer = caller.PlainAddr(r.Peer)
		a.Counted, a.Header = p.ClientIP.Find(r)
		a.Unreadable = p.ClientIP.UnreadableHeader(r)
		a.IsTrusted = p.ClientIP.Hops == 0 && p.ClientIP.Trusts(a.Counted, 1)
		a.TrustsNeighbors = a.IsTrusted && p.ClientIP.TrustsNeighborsOf(a.Counted)
	}
	if r.Header == nil {
		return a
	}
	names := slices.Concat(p.ClientIP.Headers, setupcheck.AddressHeaders)
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			continue
		}
		for _, address := range request.AddressesIn(r, name, maxForwarded) {
			a.Forwarded = append(a.Forwarded, setupcheck.Forwarded{Header: name, Address: address})
		}
	}
	return a
}

// HasReadAddress reports whether the client's address was needed so far.
func (l *Lookup) HasReadAddress() bool { return l.address.IsValid() }

// DescribeHeaders returns the headers in which attributes were looked for so far. keyParts are the attributes by which
// the request is counted.
func (l *Lookup) DescribeHeaders(keyParts []int) (headers []setupcheck.Header) {
	for i := range l.Attributes {
		a := &l.Attributes[i]
		isBelieved := !l.IsUntrusted(a) || (slices.Contains(keyParts, i) && !l.KeyIsUntrusted(i))
		for _, s := range l.triedSources(i) {
			if !l.isWithheld(a, &s) {
				headers = l.appendHeaders(headers, &s, isBelieved)
			}
		}
	}
	return headers
}

// appendHeaders leaves out the attributes that a source reads, because those have their own turn.
func (l *Lookup) appendHeaders(headers []setupcheck.Header, s *request.Source, isBelieved bool) []setupcheck.Header {
	for i := range s.Of {
		headers = l.appendHeaders(headers, &s.Of[i], isBelieved)
	}
	if s.Header == "" || s.Header == "Host" {
		return headers
	}
	h := setupcheck.Header{Name: s.Header, IsOfGateway: isSetByGateway(s), IsPresent: l.IsSent(s)}
	h.IsForged = h.IsPresent && isBelieved && strings.Contains(strings.Join(l.Request.Header(s.Header), ","), setupcheck.ForgedValue)
	if s.Kind == request.FromCookie {
		h.Prefix = s.Name + "="
	} else if scheme := s.WantedScheme(); scheme != "" {
		h.Prefix = scheme + " "
	}
	if slices.Contains(headers, h) {
		return headers
	}
	return append(headers, h)
}

// Unsupplied returns the attributes that were needed so far, and are absent because no application has supplied them.
func (l *Lookup) Unsupplied() (names []string) {
	for i := range l.Attributes {
		if a := &l.Attributes[i]; a.ComesFromApplication() && l.Values[i].State == request.Absent {
			names = append(names, a.Name)
		}
	}
	return names
}

// ExemptingHeaders returns the headers that clients write, that hold no credential, and that alone decide an exemption.
func (l *Lookup) ExemptingHeaders(exemptions []Exemption) (names []string) {
	for _, e := range exemptions {
		if _, isForURL := l.Applies(e.Patterns, nil, Certainly); !isForURL || len(e.When) != 1 {
			continue
		}
		sources := l.Attributes[e.When[0].Attribute].LeafSources
		if len(sources) == 1 && isFreelyChosen(&sources[0]) {
			names = append(names, sources[0].Name)
		}
	}
	return names
}

// SelectingHeaders returns the headers that clients write, that hold no credential, and that conditions read.
func (l *Lookup) SelectingHeaders(conditions []Condition) (names []string) {
	for _, c := range conditions {
		for _, s := range l.Attributes[c.Attribute].LeafSources {
			if isFreelyChosen(&s) {
				names = append(names, s.Name)
			}
		}
	}
	return names
}

func isFreelyChosen(s *request.Source) bool {
	return s.Kind == request.FromHeader && isSpoofable(s) && !s.Secret && !s.IsCredentialHeader
}
