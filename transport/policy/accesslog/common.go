package accesslog

import (
	"net/netip"
	"regexp"
	"strings"
)

// readCommon parses the common and combined log formats of nginx, Apache, Traefik and others. A
// virtual host may precede the line, and any fields may follow it. APISIX has two more in between.
//
//	[HOST] CLIENT IDENT USER [TIME] "REQUEST" STATUS SIZE ["REFERER" "USER AGENT" …]
//	CLIENT IDENT USER [TIME] HOST "REQUEST" STATUS SIZE DURATION "REFERER" "USER AGENT" …
func (p *parser) readCommon(line string, e *Entry) (err error) {
	head, rest, ok := cutAtCommonTime(line)
	if !ok || line[0] == '{' {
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
	referer := 3
	if word, after, _ := strings.Cut(strings.TrimLeft(rest, " "), " "); !strings.HasPrefix(word, `"`) && strings.HasPrefix(after, `"`) {
		e.setHost(word)
		f, referer = f[min(1, len(f)):], 4
	}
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
	if len(f) > referer+1 {
		e.headers = append(e.headers, header{"Referer", f[referer]}, header{"User-Agent", f[referer+1]})
	}
	if referer == 3 && len(f) > 7 && seconds.MatchString(f[6]) && strings.Contains(rest, f[6]+" [") { // ingress-nginx: LENGTH DURATION [UPSTREAM]
		e.setReceived(f[5])
	}
	if referer == 3 && len(f) > 5 && isAddresses(f[5]) {
		e.headers = append(e.headers, header{"X-Forwarded-For", f[5]})
	}
	return nil
}

var seconds = regexp.MustCompile(`^\d+\.\d{3}$`)

// cutAtCommonTime cuts a line at the bracket before its timestamp.
func cutAtCommonTime(line string) (head, rest string, ok bool) {
	for rest = line; ; {
		_, rest, ok = strings.Cut(rest, " [")
		if !ok || hasCommonTime(rest) {
			return line[:max(len(line)-len(rest)-len(" ["), 0)], rest, ok
		}
	}
}

// readHead parses the fields before the timestamp. If the second field is an address, the first is
// a virtual host or X-Forwarded-For. A user name may contain spaces.
func (e *Entry) readHead(head string) error {
	client, rest := cutList(head)
	if second, afterSecond := cutList(rest); strings.Contains(afterSecond, " ") {
		if ip, _ := parseAddress(lastOf(second)); ip.IsValid() {
			e.readPrefix(client, ip)
			client, rest = second, afterSecond
		} else if second != "-" && strings.HasPrefix(afterSecond, "- ") {
			return errClient // HOST NAME - USER: the server has logged the client's name
		}
	}
	ident, user, ok := strings.Cut(rest, " ")
	if !ok {
		return errUnknown
	}
	if !e.setClient(client) {
		return errClient
	}
	if e.Host == "" && strings.Contains(ident, ".") && !strings.Contains(ident, "@") {
		e.Host = ident // lighttpd has it there
	}
	e.fields = append(e.fields, client, ident, user)
	return nil
}

// readPrefix reads the field before the client. A public address before a private one is that of
// the proxy's client: a server with a public address does not have only private clients.
func (e *Entry) readPrefix(field string, client netip.Addr) {
	e.fields = append(e.fields, field)
	isInternal := func(ip netip.Addr) bool { return ip.IsPrivate() || ip.IsLoopback() }
	ip, err := netip.ParseAddr(field)
	if strings.Contains(field, ",") || (err == nil && !isInternal(ip) && isInternal(client)) {
		e.headers = append(e.headers, header{"X-Forwarded-For", field})
		return
	}
	e.setHost(field)
}

// cutList cuts the first field, which may be a list with spaces after its commas, or be quoted.
func cutList(s string) (list, rest string) {
	if quoted, ok := strings.CutPrefix(s, `"`); ok {
		list, rest, _ = strings.Cut(quoted, `" `)
		return list, rest
	}
	for end := range len(s) {
		if s[end] == ' ' && (end == 0 || s[end-1] != ',') {
			return s[:end], s[end+1:]
		}
	}
	return s, ""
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
