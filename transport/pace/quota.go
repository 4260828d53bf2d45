package pace

import (
	"math"
	"net/http"
	"strings"
)

// This file parses the headers of IETF draft 7 and later:
// Names are case-insensitive and may be quoted. Several header lines form one list. Malformed items
// are skipped.

// readQuotas returns the limits in the RateLimit header.
func readQuotas(h http.Header) (limits []RateLimit) {
	lines := h.Values("RateLimit")
	if len(lines) == 0 {
		return nil
	}
	policies := parseQuotaItems(h.Values("RateLimit-Policy"))
	draft7 := unknownLimit
	for _, item := range parseQuotaItems(lines) {
		l := unknownLimit
		l.Remaining = item.minParameter("a", "r")
		if l.Remaining == Unknown {
			item.readDraft7(&draft7)
			continue
		}
		if t := item.minParameter("t"); t != Unknown {
			l.Reset = seconds(t, 0)
		} else if w := item.minParameter("w"); w != Unknown {
			l.Reset = seconds(w, 0)
		}
		requests := true
		for _, p := range policies {
			if strings.EqualFold(p.name, item.name) {
				l.Limit = p.minParameter("q")
				requests = p.countsRequests()
			}
		}
		if requests || l.Remaining == 0 {
			limits = append(limits, l)
		}
	}
	if draft7.Remaining != Unknown {
		limits = append(limits, draft7)
	}
	return limits
}

func (item *quotaItem) readDraft7(l *RateLimit) {
	if n := item.minParameter("limit"); n != Unknown {
		l.Limit = n
	}
	if n := item.minParameter("remaining"); n != Unknown {
		l.Remaining = n
	}
	if n := item.minParameter("reset"); n != Unknown {
		l.Reset = seconds(n, 0)
	}
}

// countsRequests reports whether a policy counts requests, and not bytes or another unit.
func (item *quotaItem) countsRequests() bool {
	unit, is := item.parameter("qu")
	return !is || strings.EqualFold(unit, "requests") || strings.EqualFold(unit, "request")
}

// A quotaItem is `name;parameter=value;…`.
type quotaItem struct {
	name   string
	fields []string // all parts, the name included, because in draft 7 the first part is a parameter
}

func parseQuotaItems(lines []string) (list []quotaItem) {
	for _, line := range lines {
		for _, item := range split(line, ',') {
			fields := split(item, ';')
			list = append(list, quotaItem{unquote(fields[0]), fields})
		}
	}
	return list
}

func (item *quotaItem) parameter(name string) (value string, is bool) {
	for _, f := range item.fields {
		if n, v, ok := strings.Cut(f, "="); ok && strings.EqualFold(strings.TrimSpace(n), name) {
			return unquote(v), true
		}
	}
	return "", false
}

// minParameter returns the smallest numeric value among the named parameters, or Unknown.
func (item *quotaItem) minParameter(names ...string) int64 {
	smallest := int64(Unknown)
	for _, name := range names {
		value, _ := item.parameter(name)
		if n, _, ok := parseNumber(value); ok && n != math.MaxInt64 && (smallest == Unknown || n < smallest) {
			smallest = n
		}
	}
	return smallest
}
