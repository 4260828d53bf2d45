package accesslog

import (
	"regexp"
	"strings"
)

// npmLine matches both formats of Nginx Proxy Manager. `standard` lacks the upstream's fields, of
// which the status is a list after a retry.
//
//	[TIME] CACHE UPSTREAM-STATUS STATUS - METHOD SCHEME HOST "URI" [Client IP] [Length SIZE] [Gzip N] [Sent-to HOST] "USER AGENT" "REFERER"
var npmLine = regexp.MustCompile(`^\[([^]]+)\] (?:[^"]* )?(\d{3}) - (\S+) \S+ (\S+) "([^"]*)" \[Client ([^]]+)\] \[Length (\d+)\][^"]*"([^"]*)" "([^"]*)"`)

func (p *parser) readNPM(line string, e *Entry) (err error) {
	if line[0] != '[' || !strings.Contains(line, `" [Client `) {
		return errUnknown
	}
	m := npmLine.FindStringSubmatch(line)
	if m == nil {
		return errTruncated
	}
	timestamp, status, method, host, uri, client, size, agent, referer := m[1], m[2], m[3], m[4], m[5], m[6], m[7], m[8], m[9]
	e.Time, err = p.times.parseCommon(timestamp)
	if err != nil {
		return err
	}
	if method == "-" {
		return errNoRequest
	}
	if !e.setClient(client) {
		return errClient
	}
	e.fields = append(e.fields, m[1:]...)
	e.setHost(host)
	e.setStatus(status)
	e.setSize(size)
	e.headers = append(e.headers, header{"Referer", referer}, header{"User-Agent", agent})
	return e.setRequest(method + " " + uri + " HTTP/1.1")
}
