package accesslog

import "strings"

// cutField cuts the first field from a line. Quotes or brackets delimit a field and are removed.
func cutField(s string) (field, rest string, ok bool) {
	s = strings.TrimLeft(s, " \t")
	if s == "" {
		return "", "", false
	}
	end := byte(' ')
	switch s[0] {
	case '"':
		return cutQuoted(s[1:])
	case '[':
		if !startsWithEndpoint(s) {
			end, s = ']', s[1:]
		}
	}
	if i := strings.IndexByte(s, end); i >= 0 {
		return s[:i], s[i+1:], true
	}
	return s, "", end == ' '
}

// startsWithEndpoint reports whether a text begins with an IPv6 address and its port, such as [2001:db8::1]:443.
func startsWithEndpoint(s string) bool {
	word, _, _ := strings.Cut(s, " ")
	_, port, hasPort := strings.Cut(word, "]:")
	return hasPort && port != "" && strings.Trim(port, "0123456789") == ""
}

// cutQuoted cuts the text before the closing quote, and unescapes it.
func cutQuoted(s string) (text, rest string, ok bool) {
	escaped := false
	for i := 0; i < len(s); i++ {
		switch s[i] {
		case '\\':
			escaped = true
			i++
		case '"':
			if escaped {
				return unescape(s[:i]), s[i+1:], true
			}
			return s[:i], s[i+1:], true
		}
	}
	return "", "", false
}

// unescape reads the escapes of nginx and Apache: \xHH, and \ before a letter or the character itself.
func unescape(s string) string {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' || i+1 == len(s) {
			b.WriteByte(s[i])
			continue
		}
		i++
		if s[i] == 'x' && i+2 < len(s) {
			high, low := hexDigit(s[i+1]), hexDigit(s[i+2])
			if high < 16 && low < 16 {
				b.WriteByte(high<<4 | low)
				i += 2
				continue
			}
		}
		if j := strings.IndexByte("ntrbvf", s[i]); j >= 0 {
			b.WriteByte("\n\t\r\b\v\f"[j])
		} else {
			b.WriteByte(s[i])
		}
	}
	return b.String()
}

// hexDigit returns the value of a hexadecimal digit, or 16.
func hexDigit(c byte) byte {
	switch {
	case c-'0' < 10:
		return c - '0'
	case (c|0x20)-'a' < 6:
		return c | 0x20 - 'a' + 10
	}
	return 16
}

// appendFields appends all fields of a line.
func appendFields(to []string, line string) []string {
	for {
		field, rest, ok := cutField(line)
		if !ok {
			return to
		}
		to, line = append(to, field), rest
	}
}

// withoutPrefix removes the prefix that syslog, journald, Kubernetes or Docker Compose adds to a line.
//
//	<134>Dec 21 06:10:59 web1 nginx: …
//	2026-12-21T06:10:59.123Z stdout F …
//	web-1  | …
//	[pod/web-1/nginx] 2026-12-21T06:10:59.123Z …
func withoutPrefix(line string) string {
	if strings.HasPrefix(line, "[pod/") {
		_, line, _ = strings.Cut(line, "] ")
	}
	if line != "" && strings.IndexByte("{[", line[0]) >= 0 {
		return line
	}
	end := strings.IndexAny(line, `"{`)
	if end < 0 {
		end = len(line)
	}
	for _, stream := range [...]string{" stdout F ", " stderr F "} {
		if i := strings.Index(line[:end], stream); i >= 0 {
			return line[i+len(stream):]
		}
	}
	if name, rest, ok := strings.Cut(line[:end], " | "); ok && strings.IndexByte(strings.TrimSpace(name), ' ') < 0 {
		return strings.TrimLeft(rest+line[end:], " ")
	}
	// A syslog tag ends with a colon, and follows at least a time and a host.
	if i := strings.Index(line[:end], ": "); i >= 0 && strings.Count(line[:i], " ") >= 2 {
		return strings.TrimLeft(line[i+2:], " ")
	}
	return withoutTimestamp(line)
}

// withoutTimestamp removes the time that kubectl, Docker or an export from CloudWatch puts first. A
// Classic Load Balancer's own lines begin with a time, a name and an address with a port.
func withoutTimestamp(line string) string {
	at, rest, _ := strings.Cut(line, " ")
	if !hasISOTime(at) {
		return line
	}
	name, after, _ := strings.Cut(rest, " ")
	if client, _, _ := strings.Cut(after, " "); strings.Contains(client, ":") && !strings.ContainsAny(name, `.:{"`) {
		return line
	}
	return rest
}
