package policycmd

import (
	"cmp"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/accesslog"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// logFields converts log lines to requests, and records what the policy reads but the log lacks.
type logFields struct {
	sources        []policy.Source
	attributes     map[string]string // by attribute: the field of the log
	headers        map[string]string // by canonical name of the header: the field of the log
	parts          map[string]string // by accesslog.Parts: the field of the log
	host           string            // default for lines without a host
	readsHost      bool              // some rule matches on the host
	clientHeaders  []string          // headers in which trusted proxies name the client
	found          map[string]bool   // fields of --map, and headers, that a line had
	absentHeaders  map[string]int    // for each of clientHeaders, how often the policy read it in vain
	sameNameFields map[string]bool   // unmapped attributes for which a line has a field of the same name

	lines   int
	limited int // lines with status 429
	lists   int // lines with a list of addresses where --map has the client

	trusts         func(peer netip.Addr) bool
	withoutClient  int        // lines without the client's address
	untrusted      int        // lines with X-Forwarded-For from a peer that the policy does not trust
	firstUntrusted netip.Addr // the first such peer
	hasSizes       bool       // a line had the size of its request

	entry   *accesslog.Entry
	request request.Request
}

// newLogFields reads the values of --map.
func newLogFields(p *policy.Policy, mapped []string, host string) (*logFields, error) {
	f := &logFields{sources: p.Sources(), readsHost: p.ReadsHost(), clientHeaders: p.ClientHeaders(),
		trusts: p.TrustsPeer, host: host, attributes: map[string]string{}, headers: map[string]string{}, parts: map[string]string{},
		found: map[string]bool{}, absentHeaders: map[string]int{}, sameNameFields: map[string]bool{}}
	names := []string{"ip"}
	for _, s := range f.sources {
		if !slices.Contains(names, s.Attribute) {
			names = append(names, s.Attribute)
		}
	}
	for _, m := range mapped {
		name, field, ok := strings.Cut(m, "=")
		switch {
		case !ok || name == "" || field == "":
			return nil, fmt.Errorf("--map %q: want NAME=FIELD, such as user=user_id", m)
		case slices.Contains(names, name):
			f.attributes[name] = field
		case slices.Contains(accesslog.Parts, name):
			f.parts[name] = field
		case strings.ToLower(name) == name:
			return nil, fmt.Errorf("--map %q: no rule reads an attribute %q; available attributes: %s. "+
				"Header names start with a capital letter, such as X-User-Id. Request fields: %s",
				m, name, strings.Join(names, ", "), strings.Join(accesslog.Parts, ", "))
		default:
			f.headers[http.CanonicalHeaderKey(name)] = field
		}
	}
	f.request.Header, f.request.PeerHop = f.header, 1
	return f, nil
}

// requestOf returns the request of a line, as a node would have seen it. It is valid until the next
// call.
func (f *logFields) requestOf(e *accesslog.Entry) *request.Request {
	f.entry = e
	f.lines++
	if e.Status == http.StatusTooManyRequests {
		f.limited++
	}
	r := &f.request
	r.Method = e.Method
	r.URI = e.URI
	r.Host = e.Host
	r.Peer = e.Client
	r.ContentLength, r.HasContentLength = e.Received, e.Received > 0
	f.hasSizes = f.hasSizes || r.HasContentLength
	if _, mapped := f.attributes["ip"]; !mapped && e.Stint == nil {
		f.checkClient(e)
	}
	if field, ok := f.headers["Host"]; ok { // a node has it apart from the other headers
		value, found := e.Field(field)
		r.Host, f.found[field] = value, found || f.found[field]
	}
	r.Host = cmp.Or(r.Host, f.host)
	f.found["Host"] = f.found["Host"] || r.Host != ""
	if f.lines <= linesForFieldSearch {
		f.findSameNameFields()
	}
	if len(f.attributes) > 0 {
		r.Attributes = make(map[string]string, len(f.attributes))
		for name, field := range f.attributes {
			value, ok := e.Field(field)
			f.found[field] = f.found[field] || ok
			if name == "ip" && request.IsAddressList(value) {
				f.lists++ // a node rejects a list, because clients can spoof its first entries
			} else if ok {
				r.Attributes[name] = value
			}
		}
	}
	return r
}

// checkClient counts the lines whose caller the policy may not recognize.
func (f *logFields) checkClient(e *accesslog.Entry) {
	switch {
	case !e.Client.IsValid():
		f.withoutClient++
	case f.trusts(e.Client):
	default:
		// Envoy, and nginx with real_ip_header, log the client in both places.
		list := strings.Join(e.Header("X-Forwarded-For"), ",")
		if list != "" && !strings.Contains(list, e.Client.String()) {
			f.untrusted++
			f.firstUntrusted = cmp.Or(f.firstUntrusted, e.Client)
		}
	}
}

// linesForFieldSearch is how many lines are searched for fields named like attributes. Rare fields
// do not matter.
const linesForFieldSearch = 1000

func (f *logFields) findSameNameFields() {
	for _, s := range f.sources {
		if _, mapped := f.attributes[s.Attribute]; mapped || f.sameNameFields[s.Attribute] {
			continue
		}
		if _, ok := f.entry.Field(s.Attribute); ok {
			f.sameNameFields[s.Attribute] = true
		}
	}
}

func (f *logFields) header(name string) []string {
	var values []string
	if field, ok := f.headers[name]; !ok {
		values = f.entry.Header(name)
	} else if value, ok := f.entry.Field(field); ok {
		values, f.found[field] = []string{value}, true
	}
	switch {
	case values != nil:
		f.found[name] = true
	case slices.Contains(f.clientHeaders, name):
		f.absentHeaders[name]++
	}
	return values
}

// missing returns notes on what the policy reads but no line has.
func (f *logFields) missing() (out notes) {
	known := map[string]bool{}
	for i, s := range f.sources {
		known[s.Header] = true
		if i > 0 && f.sources[i-1].Attribute == s.Attribute {
			continue // it was reported with the first source
		}
		_, mapped := f.attributes[s.Attribute]
		absent := f.absent(s.Attribute)
		then := "Without it, rules fall back to their next key or do not apply"
		if s.Cost {
			then = "Without it, requests have the policy's default cost"
		}
		repair := fmt.Sprintf("If another field has it, add --map %s=FIELD", s.Attribute)
		if f.sameNameFields[s.Attribute] {
			repair = fmt.Sprintf("If the field %s has it, add --map %s=%s", s.Attribute, s.Attribute, s.Attribute)
		}
		out.addIf(!mapped && len(absent) > 0, "no line has %s (%s). %s. %s", s.Attribute, strings.Join(absent, ", "), then, repair)
	}
	out.addIf(f.readsHost && !f.found["Host"], "no line has the request's host, so rules that match on a host counted nothing. "+
		"If all requests went to one host, add --host NAME; if another field has it, add --map Host=FIELD")
	for name, times := range f.absentHeaders {
		// Health checks and the like come from inside, and have no such header.
		often := !known[name] && !f.found[name] && times > f.lines/100 && f.lists == 0
		out.addIf(often, "%d requests came through trusted proxies, but no line has %s, "+
			"so all callers behind a proxy were counted as one. If another field has the client address, add --map ip=FIELD", times, name)
	}
	out.addIf(f.untrusted > f.lines/10, "%d lines have X-Forwarded-For from an address that the policy does not trust, such as %v, "+
		"which was counted as the caller. If it is your proxy or CDN, add it to client_ip.trusted_proxies", f.untrusted, f.firstUntrusted)
	out.addIf(f.withoutClient > f.lines/10, "%d lines have no client address, so rules that count by ip skipped them. "+
		"If another field has it, add --map ip=FIELD", f.withoutClient)
	field := f.attributes["ip"]
	out.addIf(f.lists > 0, "%d lines have a list of addresses in %s, not a single client address. "+
		"Use --map X-Forwarded-For=%[2]s instead of --map ip=%[2]s", f.lists, field)
	for _, fields := range []map[string]string{f.attributes, f.headers} {
		for name, field := range fields {
			out.addIf(!f.found[field], "no line has the field %s of --map %s", field, name)
		}
	}
	slices.Sort(out)
	return out
}

// absent returns the sources of an attribute that no line had. If one of its headers appeared, the
// others are probably unused. Logs never contain bodies.
func (f *logFields) absent(attribute string) []string {
	var bodies, all []string
	found := false
	for _, s := range f.sources {
		switch {
		case s.Attribute != attribute:
		case s.Attribute == "request.size" && f.hasSizes:
			found = true
		case s.Body:
			bodies, all = append(bodies, s.Text), append(all, s.Text)
		case s.Header == "" || f.found[s.Header]:
			found = true
		default:
			all = append(all, s.Text)
		}
	}
	if found {
		return bodies
	}
	return all
}
