package verify

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
)

// A request is what a probe sends, without its marker. Its methods return copies.
type request struct {
	method       string
	scheme, host string
	path, query  string // escaped
	header       http.Header
	body         []byte
	// oldMarker replaces the marker in the query, which makes the URL that of an earlier probe. It may be "".
	oldMarker string
	// forgedHost replaces the Host header, but not the name in the TLS handshake. It may be "".
	forgedHost string
	// forgesAddress means that a header names a false client.
	forgesAddress bool
	// mayBeDropped means that a correct server may close the connection without a response.
	mayBeDropped bool
}

// requestsOf parses the command line.
func requestsOf(args, headerFlags []string, data string) (requests []request, err error) {
	header, err := cli.Headers("-H", headerFlags)
	if err != nil {
		return nil, err
	}
	for name, values := range header {
		if !httpguts.ValidHeaderFieldName(name) || !httpguts.ValidHeaderFieldValue(strings.Join(values, ",")) {
			return nil, errors.New("-H: a header has a character that HTTP does not allow; want 'Name: value'")
		}
	}
	body, err := cli.TextOrFile("-d", data)
	if err != nil {
		return nil, err
	}
	for _, arg := range args {
		r, err := parseRequest(arg)
		if err != nil {
			return nil, err
		}
		r.header = header
		if !r.isSafe() {
			r = r.withBody(body)
		}
		requests = append(requests, r)
	}
	if body != nil && !slices.ContainsFunc(requests, func(r request) bool { return !r.isSafe() }) {
		return nil, fmt.Errorf("-d needs a URL with its method, such as 'POST %s'", requests[0].shownURL())
	}
	return requests, nil
}

// parseRequest parses URL or METHOD URL.
func parseRequest(arg string) (request, error) {
	words := strings.Fields(arg)
	if len(words) == 1 {
		words = []string{http.MethodGet, words[0]}
	}
	invalid := fmt.Errorf("%q: want a URL such as https://api.example.com/items, or a method and a URL in one pair of quotes", arg)
	if len(words) != 2 || !httpguts.ValidHeaderFieldName(words[0]) {
		return request{}, invalid
	}
	u, err := url.Parse(words[1])
	switch {
	case err != nil || u.Hostname() == "" || (u.Scheme != "http" && u.Scheme != "https"):
		return request{}, invalid
	case u.User != nil:
		return request{}, fmt.Errorf("%s: send credentials with -H 'Authorization: …', not in the URL", u.Redacted())
	}
	return request{method: strings.ToUpper(words[0]), scheme: u.Scheme, host: u.Host, path: cmp.Or(u.EscapedPath(), "/"), query: u.RawQuery}, nil
}

// shownURL has no query, which may hold a credential.
func (r request) shownURL() string { return r.scheme + "://" + r.host + r.path }

func (r request) isSafe() bool { return r.method == http.MethodGet || r.method == http.MethodHead }

// mayHaveCredentials reports whether the user has given a header that can identify a caller.
func (r request) mayHaveCredentials() bool {
	for name := range r.header {
		if name != "Host" && name != "Content-Type" && name != "Accept" {
			return true
		}
	}
	return false
}

func (r request) hostHeader() string { return cmp.Or(r.header.Get("Host"), r.host) }

func (r request) withPath(path string) request {
	r.path = path
	return r
}

func (r request) withHeader(name, value string) request {
	r.header = r.header.Clone()
	r.header.Set(name, value)
	return r
}

func (r request) withBody(body []byte) request {
	r.header, r.body = r.header.Clone(), body
	cli.GuessContentType(r.header, body)
	return r
}
