package request

import (
	"strings"
)

// This file reads the header Forwarded (RFC 7239), which says the same as X-Forwarded-For in
// another form:
//
//	Forwarded: for=192.0.2.43;proto=https, For="[2001:db8:cafe::17]:4711";by=203.0.113.43
//
// It is read from the right, because only the elements of trusted proxies are well formed for
// certain. A client can send one with a quote that never ends. Read from the left, this quote would
// swallow the element in which a proxy names that client.

// cutLast cuts the last part off a list. A separator within quotes does not end a part, and there a
// quote with a backslash in front is text.
func cutLast(list string, separator byte) (rest, part string) {
	quoted := false
	for i := len(list) - 1; i >= 0; i-- {
		switch c := list[i]; {
		case c == separator && !quoted:
			return list[:i], list[i+1:]
		case c == '"' && (!quoted || (i-len(strings.TrimRight(list[:i], `\`)))%2 == 0):
			quoted = !quoted
		}
	}
	return "", list
}

// forwardedFor returns the address that an element names, with its port, or "" if it names none or
// several.
func forwardedFor(element string) string {
	node, found := "", false
	for pair := ""; element != ""; {
		element, pair = cutLast(element, ';')
		name, value, _ := strings.Cut(pair, "=")
		if !strings.EqualFold(strings.Trim(name, " \t"), "for") {
			continue
		}
		if found {
			return ""
		}
		node, found = strings.Trim(value, " \t"), true
	}
	if len(node) >= 2 && node[0] == '"' && node[len(node)-1] == '"' {
		node = strings.ReplaceAll(node[1:len(node)-1], `\`, "") // an address has no backslash of its own
	}
	if i := strings.LastIndex(node, ":_"); i > 0 {
		node = node[:i] // a port that hides its number
	}
	return node
}
