package accesslog

import (
	"net/netip"
	"strings"
)

// readCommon parses the common and combined log formats of nginx, Apache, Traefik and others. A
// virtual host may precede the line, and any fields may follow it.
//
//	[HOST] CLIENT IDENT USER [TIME] "REQUEST" STATUS SIZE ["REFERER" "USER AGENT" …]
func (p *parser) readCommon(line string, e *Entry) (err error) {
	head, rest, ok := strings.Cut(line, " [")
	if !ok || line[0] == '{' || !hasCommonTime(rest) {
		return errUnknown
	}
	if err := e.readHead(head); err != nil {
		return err
	}
	timestamp, rest, ok := strings.Cut(rest, "]")
	if !ok {
		return errTruncated
	}
	e.Time, err = p.times.parseCommon(timestamp)
	if err != nil {
		return err
	}
	e.fields = append(e.fields, timestamp)
	requestIndex := len(e.fields)
	e.fields = appendFields(e.fields, rest)
	f := e.fields[requestIndex:]
	if len(f) < 2 {
		return errTruncated
	}
	if err := e.setRequest(f[0]); err != nil {
		return err
	}
	e.setStatus(f[1])
	if len(f) > 2 {
		e.setSize(f[2])
	}
	if len(f) > 4 {
		e.headers = append(e.headers, header{"Referer", f[3]}, header{"User-Agent", f[4]})
	}
	if len(f) > 5 && isAddresses(f[5]) {
		e.headers = append(e.headers, header{"X-Forwarded-For", f[5]})
	}
	return nil
}

// readHead parses the fields before the timestamp. If the second field is an address, the first is
// a virtual host, which may also be an address. A user name may contain spaces.
func (e *Entry) readHead(head string) error {
	first, rest, _ := strings.Cut(head, " ")
	if second, afterSecond, ok := strings.Cut(rest, " "); ok && strings.Contains(afterSecond, " ") {
		if ip, ok := parseAddress(second); ok && ip.IsValid() {
			e.Host = first
			e.fields = append(e.fields, first)
			first, rest = second, afterSecond
		}
	}
	ident, user, ok := strings.Cut(rest, " ")
	if !ok {
		return errUnknown
	}
	e.Client, ok = parseAddress(first)
	if !ok {
		return errClient
	}
	e.fields = append(e.fields, first, ident, user)
	return nil
}

// isAddresses reports whether a text is a list of addresses without ports.
func isAddresses(s string) bool {
	for part := range strings.SplitSeq(s, ",") {
		if _, err := netip.ParseAddr(strings.TrimSpace(part)); err != nil {
			return false
		}
	}
	return true
}
