package load

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"time"
)

// A Caller sends requests sequentially. It is not safe for concurrent use.
type Caller interface {
	// Check sends a batch of checks, each with its key's terms, and fills in the replies. If the
	// target Spends, other may replace the terms of a single key. Without a response it returns an
	// error, and the replies are Failed. The Caller stays usable after an error.
	Check(keys []uint32, other *Terms, replies []Reply, via *ViaCounts) error
	Close()
}

// A Target is a server, or several that are called in turn.
type Target interface {
	// Caller returns the i-th caller of a workload, whose keys start with prefix. The error is
	// Unsupported if the server cannot run the workload.
	Caller(i int, w *Workload, prefix string) (Caller, error)
	// Refills reports whether the server refills evenly over the hour, whatever the limit's algorithm.
	Refills() bool
	// Spends reports whether a check can have many hits, and limits other than the key's own.
	Spends() bool
	Close()
}

// Unsupported is the reason to skip a server: it is not installed, or cannot run a workload. It is
// not a failure.
type Unsupported string

func (u Unsupported) Error() string { return string(u) }

// A Protocol defines how checks are encoded and sent, and how responses are read.
type Protocol struct {
	name     string
	path     string // of a POST, or the full name of a method of gRPC; "": each check is a whole request
	maxBatch int    // checks in a request
	// plain is true if the protocol supports only one hit under one hourly limit.
	plain bool
	// spends and refills: see Target.
	spends, refills bool
	// TLS enables TLS for HTTP protocols if it is not nil.
	TLS *tls.Config
	// Token is sent with each POST, unless it is empty.
	Token string
	// GiveUpAfter makes callers behave as a gateway does: they wait this long, and never retry. 0: they wait for 5 s.
	GiveUpAfter time.Duration
	// ProofHeader names a header of HTTP responses without which a request was not decided. It may be empty.
	ProofHeader string
	// dial returns a function that opens a caller's connection to addr, and one that closes what
	// those connections share.
	dial func(p *Protocol, callers int, addr string) (open func() checkConn, end func() error, err error)
	// begin returns the bytes that precede the checks of a request. It may be nil.
	begin func(checks int) []byte
	// isJSON is true if the checks are the elements of a JSON array that ends the request.
	isJSON bool
	// check encodes one check, whose key contains the placeholder. It is nil if the connection does
	// its own encoding.
	check func(key string, t Terms) []byte
	// finish appends what follows a check and depends on its key. It may be nil.
	finish func(request []byte, prefix string, key uint32) []byte
	// read fills in the replies from a response and its HTTP status.
	read func(status int, response []byte, replies []Reply, via *ViaCounts) error
}

// timeout returns how long a caller waits for a response.
func (p *Protocol) timeout() time.Duration { return cmp.Or(p.GiveUpAfter, timeout) }

// Servers are a [Target] that speaks a protocol.
type Servers struct {
	*Protocol
	open []func() checkConn // for each address
	end  []func() error
}

// Open returns a target for the servers at addrs, which the callers call in turn. Close it after use.
func (p *Protocol) Open(callers int, addrs ...string) (*Servers, error) {
	s := &Servers{Protocol: p}
	for _, a := range addrs {
		open, end, err := p.dial(p, callers, a)
		if err != nil {
			s.Close()
			return nil, fmt.Errorf("connect to %s: %w", a, err)
		}
		s.open, s.end = append(s.open, open), append(s.end, end)
	}
	if len(addrs) == 0 {
		return nil, errors.New("no server address")
	}
	return s, nil
}

func (s *Servers) Close() {
	for _, end := range s.end {
		_ = end()
	}
}

func (s *Servers) Refills() bool { return s.refills }
func (s *Servers) Spends() bool  { return s.spends }

func (s *Servers) Caller(i int, w *Workload, prefix string) (Caller, error) {
	if err := s.supports(w); err != nil {
		return nil, err
	}
	c := &roundRobinCaller{Protocol: s.Protocol, checks: s.template(prefix, w.Batch, w.Terms...), next: i % len(s.open)}
	for _, open := range s.open {
		c.conns = append(c.conns, open())
	}
	return c, nil
}

// supports returns an Unsupported error if the protocol cannot express the workload.
func (p *Protocol) supports(w *Workload) error {
	switch {
	case p.plain && !w.Plain():
		return Unsupported(fmt.Sprintf("%s: %s does not support several limits or algorithms in one check", w.Name, p.name))
	case w.Batch > p.maxBatch:
		return Unsupported(fmt.Sprintf("%s: a request of %s has at most %d checks", w.Name, p.name, p.maxBatch))
	}
	return nil
}

// placeholder stands for the digits of a key. It occurs nowhere else in a request.
const placeholder = "~~~~~~~~"

// A template is an encoded request in which only the digits of the keys are missing.
type template struct {
	prefix string // of the keys
	terms  []Terms
	begin  []byte
	isJSON bool
	finish func(request []byte, prefix string, key uint32) []byte
	parts  []part // of key k: parts[k % len(parts)]
}

type part struct{ before, after []byte }

func (p *Protocol) template(prefix string, checks int, terms ...Terms) *template {
	f := &template{prefix: prefix, terms: terms, finish: p.finish, isJSON: p.isJSON}
	if p.begin != nil {
		f.begin = p.begin(checks)
	}
	for _, t := range terms {
		if p.check == nil {
			break
		}
		before, after, _ := bytes.Cut(p.check(prefix+placeholder, t), []byte(placeholder))
		f.parts = append(f.parts, part{before, after})
	}
	return f
}

// fill appends the request for these keys.
func (f *template) fill(b []byte, keys []uint32) []byte {
	b = append(b, f.begin...)
	for _, k := range keys {
		p := &f.parts[int(k)%len(f.parts)]
		b = append(append(b, p.before...), placeholder...)
		digits := k
		for i := len(b) - 1; i >= len(b)-len(placeholder); i-- {
			b[i] = byte('0' + digits%10)
			digits /= 10
		}
		b = append(b, p.after...)
		if f.finish != nil {
			b = f.finish(b, f.prefix, k)
		}
	}
	if f.isJSON {
		b = append(bytes.TrimSuffix(b, []byte(",")), "]}"...)
	}
	return b
}

// A checkConn is one caller's connection to one address.
type checkConn interface {
	// send sends a request for some keys and fills in the replies. They are Failed if there was no
	// response.
	send(f *template, keys []uint32, replies []Reply, via *ViaCounts) error
	Close()
}

// A byteConn is a checkConn that exchanges encoded messages.
type byteConn struct {
	*Protocol
	// exchange sends a request. The response is valid until the next call.
	exchange func(request []byte) (status int, response []byte, err error)
	close    func()
	request  []byte
}

func (l *byteConn) Close() { l.close() }

func (l *byteConn) send(f *template, keys []uint32, replies []Reply, via *ViaCounts) error {
	l.request = f.fill(l.request[:0], keys)
	status, response, err := l.exchange(l.request)
	if err == nil {
		err = l.read(status, response, replies, via)
	}
	if err != nil {
		clear(replies) // Failed
	}
	return err
}

// A roundRobinCaller uses its connections in turn.
type roundRobinCaller struct {
	*Protocol
	checks *template
	conns  []checkConn
	next   int
}

// errorBackoff keeps a caller from dialing a dead server in a tight loop.
const errorBackoff = 5 * time.Millisecond

func (c *roundRobinCaller) Check(keys []uint32, other *Terms, replies []Reply, via *ViaCounts) error {
	f := c.checks
	if other != nil {
		f = c.template(f.prefix, 1, *other)
	}
	l := c.conns[c.next]
	c.next++
	if c.next == len(c.conns) {
		c.next = 0
	}
	if err := l.send(f, keys, replies, via); err != nil {
		time.Sleep(errorBackoff)
		return fmt.Errorf("call %s: %w", c.name, err)
	}
	return nil
}

func (c *roundRobinCaller) Close() {
	for _, l := range c.conns {
		l.Close()
	}
}
