package load

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/valyala/fasthttp"
	"github.com/vmihailenco/msgpack/v5"
)

// maxAnswer is the longest body that is read: 1000 decisions are about 100 KiB.
const maxAnswer = 4 << 20

// A Conn is one connection of HTTP/1.1, for one goroutine. The first request opens it, and so does
// the next one after a failure. Nothing is sent twice: that would be a hit more. It is not
// fasthttp's client, which keeps a pool under a lock: that costs half as much as what is measured.
type Conn struct {
	Addr string
	TLS  *tls.Config   // nil: none
	Wait time.Duration // for the connection, and for each answer

	c      net.Conn
	r      *bufio.Reader
	answer fasthttp.Response
}

// Exchange sends a request and returns its answer, which is valid until the next one.
func (c *Conn) Exchange(request []byte) (*fasthttp.Response, error) {
	if c.c == nil {
		nc, err := net.DialTimeout("tcp", c.Addr, c.Wait)
		if err != nil {
			return nil, err
		}
		if c.TLS != nil {
			nc = tls.Client(nc, c.TLS) // it shakes hands with the first request
		}
		c.c, c.r = nc, bufio.NewReaderSize(nc, 32<<10)
	}
	err := c.c.SetDeadline(time.Now().Add(c.Wait))
	if err == nil {
		_, err = c.c.Write(request)
	}
	if err == nil {
		err = c.answer.ReadLimitBody(c.r, maxAnswer)
	}
	if err != nil {
		c.Close() // whatever comes on it now belongs to no request
		return nil, err
	}
	if c.answer.ConnectionClose() {
		c.Close()
	}
	return &c.answer, nil
}

func (c *Conn) Close() {
	if c.c != nil {
		c.c.Close()
		c.c = nil
	}
}

const timeout = 5 * time.Second

// dialHTTP is for protocols over HTTP. Each caller has a connection of its own to each address.
func dialHTTP(p *Protocol, _ int, addr string) (func() link, func() error, error) {
	head := "POST " + p.path + " HTTP/1.1\r\nHost: " + addr + "\r\nContent-Type: application/msgpack\r\nContent-Length: "
	open := func() link {
		c := &Conn{Addr: addr, TLS: p.TLS, Wait: timeout}
		var out []byte
		return &byteLink{Protocol: p, close: c.Close, exchange: func(request []byte) (int, []byte, error) {
			if p.path != "" { // else the request is whole
				out = strconv.AppendInt(append(out[:0], head...), int64(len(request)), 10)
				out = append(append(out, "\r\n\r\n"...), request...)
				request = out
			}
			answer, err := c.Exchange(request)
			if err != nil {
				return 0, nil, fmt.Errorf("%s: %w", addr, err)
			}
			return answer.StatusCode(), answer.Body(), nil
		}}
	}
	return open, func() error { return nil }, nil
}

// Native is Stint's POST /v1/check, which the echo answers too.
var Native = Protocol{name: "Stint", path: "/v1/check", most: 1000, spends: true, dial: dialHTTP, read: readDecisions,
	begin: func(checks int) []byte {
		var b bytes.Buffer
		e := msgpack.NewEncoder(&b)
		err := errors.Join(e.EncodeMapLen(1), e.EncodeString("checks"), e.EncodeArrayLen(checks))
		return must(b.Bytes(), err)
	},
	check: func(key string, t Terms) []byte {
		return must(msgpack.Marshal(struct {
			Key    string   `msgpack:"key"`
			Limits []string `msgpack:"limits"`
			Hits   uint32   `msgpack:"hits"`
		}{key, t.Limits, t.Hits}))
	},
}

// must returns what was encoded. Texts and numbers always can be.
func must(b []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return b
}

// Vias are the words that an answer may have for `via`; the last stands for any other.
var Vias = [...]string{"holder", "lease", "denied-cache", "claimed", "full", "unavailable", "other"}

const viaLease, viaDeniedCache, viaFull, viaUnavailable = 1, 2, 4, 5

// Shares counts decisions by their place in Vias.
type Shares [len(Vias)]uint64

// Judge returns what a decision says, and the place of its `via` in Vias.
func Judge(allowed bool, via []byte) (r Reply, at uint8) {
	for int(at) < len(Vias)-1 && Vias[at] != string(via) {
		at++
	}
	switch {
	case at == viaFull || at == viaUnavailable:
		return Failed, at
	case allowed:
		return Admitted, at
	}
	return Denied, at
}

// The names of two fields of a decision, as msgpack has them.
var allowedField, viaField = []byte("\xa7allowed"), []byte("\xa3via")

// readDecisions finds `allowed` and `via` of each decision by the encoded names of the fields. No
// value has these bytes in it: what Stint sends is numbers, names from fixed lists, and the limit's
// text. To decode a whole answer would cost more than the server takes for it.
func readDecisions(status int, body []byte, replies []Reply, via *Shares) error {
	if status != http.StatusOK {
		return fmt.Errorf("status %d: %.200s", status, body)
	}
	for i := range replies {
		_, body, _ = bytes.Cut(body, allowedField)
		allowed, word, _ := bytes.Cut(body, viaField)
		if len(allowed) == 0 || len(word) == 0 || len(word) <= int(word[0]&0x1f) {
			return fmt.Errorf("%d decisions for %d checks", i, len(replies))
		}
		end := 1 + int(word[0]&0x1f)
		reply, at := Judge(allowed[0] == 0xc3, word[1:end]) // 0xc3 is true
		replies[i] = reply
		via[at]++
		body = word[end:]
	}
	if bytes.Contains(body, allowedField) {
		return fmt.Errorf("more decisions than the %d checks", len(replies))
	}
	return nil
}

// Auth asks as a proxy does, such as nginx with auth_request. API sends the request itself, to a
// proxy. The limits are in [Policy]: the header X-Api-Key has the key, and the path says which
// limit applies.
var (
	Auth = Protocol{name: "/v1/auth", most: 1, plain: true, dial: dialHTTP, read: readStatus, check: func(key string, t Terms) []byte {
		return get("/v1/auth?deny_status=403", key, "X-Original-Method: GET\r\nX-Original-URI: "+t.path()+"\r\nX-Forwarded-Host: api.example.com\r\nX-Forwarded-For: 203.0.113.9\r\n")
	}}
	API = Protocol{name: "an API", most: 1, plain: true, dial: dialHTTP, read: readStatus, check: func(key string, t Terms) []byte {
		return get(t.path(), key, "")
	}}
)

func get(path, key, more string) []byte {
	return []byte("GET " + path + " HTTP/1.1\r\nHost: api.example.com\r\n" + more + "User-Agent: bench\r\nAccept: application/json\r\nX-Api-Key: " + key + "\r\n\r\n")
}

// readStatus reads whether the request is allowed. nginx understands only 403 as a denial.
func readStatus(status int, body []byte, replies []Reply, _ *Shares) error {
	switch status {
	case http.StatusOK:
		replies[0] = Admitted
	case http.StatusForbidden, http.StatusTooManyRequests:
		replies[0] = Denied
	default:
		return fmt.Errorf("status %d: %.200s", status, body)
	}
	return nil
}

func (t Terms) path() string { return fmt.Sprintf("/limits/%d", t.Count()) }

// Policy returns the policy under which a request counts as a check of the same workload does.
func Policy() string {
	var b strings.Builder
	b.WriteString(`name: bench
client_ip: { trusted_proxies: [private] }
attributes:
  api-key: { header: X-Api-Key }
key: [api-key]
failure_mode: deny
headers:
  X-RateLimit-Limit: ${limit}
  X-RateLimit-Remaining: ${remaining}
rules:
`)
	for _, w := range workloads {
		if w.Plain() {
			fmt.Fprintf(&b, "  %s: { match: %s, limits: %s }\n", w.Name, w.Terms[0].path(), w.Terms[0].Limits[0])
		}
	}
	return b.String()
}
