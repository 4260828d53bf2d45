package load

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"time"
)

// A Caller sends one request after another. It is for one goroutine.
type Caller interface {
	// Ask asks for each key, as many as the workload's batch, under its terms, and fills in the
	// replies. Other terms are for one key, if the target Spends. It returns an error where there
	// was no answer; replies then are Failed. A caller goes on after an error.
	Ask(keys []uint32, other *Terms, replies []Reply, via *Shares) error
	Close()
}

// A Target is a server, or several that are asked in turn.
type Target interface {
	// Caller returns the i-th caller of a workload; keys begin with prefix. The error is Unable
	// where the server does not know what the workload asks for.
	Caller(i int, w *Workload, prefix string) (Caller, error)
	// Refills says that the server gives hits back evenly through the hour, whatever the limit says.
	Refills() bool
	// Spends says that a check can be of many hits, under limits that need not be the key's own.
	Spends() bool
	Close()
}

// Unable is why a server is skipped, which is no failure: it is not there, or does not know what a
// workload is about.
type Unable string

func (u Unable) Error() string { return string(u) }

// A Protocol is how a server is asked: how checks are written, how they get there, and how answers
// are read.
type Protocol struct {
	name string
	path string // of a POST, or the full name of a method of gRPC; "": each check is a whole request
	most int    // checks in a request
	// plain: a check is one hit under one limit per hour.
	plain bool
	// spends and refills: see Target.
	spends, refills bool
	// TLS is for callers that speak TLS, over HTTP. nil: they do not.
	TLS *tls.Config
	// dial returns what opens a link of each caller to an address, and what ends all that these
	// links share.
	dial func(p *Protocol, callers int, addr string) (open func() link, end func() error, err error)
	// begin returns what a request of so many checks has before them. It may be nil.
	begin func(checks int) []byte
	// check encodes one check. In the key is blank, where its digits are to be. It may be nil for
	// links that need no bytes.
	check func(key string, t Terms) []byte
	// read fills in the replies of an answer with this status of HTTP.
	read func(status int, answer []byte, replies []Reply, via *Shares) error
}

// Servers are a [Target] that speaks a protocol.
type Servers struct {
	*Protocol
	open []func() link // for each address
	end  []func() error
}

// Open returns the servers at some addresses, which so many callers ask in turn. Close it after use.
func (p *Protocol) Open(callers int, addrs ...string) (*Servers, error) {
	s := &Servers{Protocol: p}
	for _, a := range addrs {
		open, end, err := p.dial(p, callers, a)
		if err != nil {
			s.Close()
			return nil, fmt.Errorf("ask %s: %w", a, err)
		}
		s.open, s.end = append(s.open, open), append(s.end, end)
	}
	if len(addrs) == 0 {
		return nil, errors.New("no address to ask")
	}
	return s, nil
}

func (s *Servers) Close() {
	for _, end := range s.end {
		end()
	}
}

func (s *Servers) Refills() bool { return s.refills }
func (s *Servers) Spends() bool  { return s.spends }

func (s *Servers) Caller(i int, w *Workload, prefix string) (Caller, error) {
	if err := s.can(w); err != nil {
		return nil, err
	}
	c := &linkCaller{Protocol: s.Protocol, checks: s.form(prefix, w.Batch, w.Terms...), next: i % len(s.open)}
	for _, open := range s.open {
		c.links = append(c.links, open())
	}
	return c, nil
}

// can returns an error that is Unable where the protocol cannot ask what the workload asks.
func (p *Protocol) can(w *Workload) error {
	switch {
	case p.plain && !w.Plain():
		return Unable(fmt.Sprintf("%s: %s has no several limits and algorithms in one check", w.Name, p.name))
	case w.Batch > p.most:
		return Unable(fmt.Sprintf("%s: a request of %s has at most %d checks", w.Name, p.name, p.most))
	}
	return nil
}

// blank stands for the digits of a key until they are known. Nothing else in a request has it.
const blank = "~~~~~~~~"

// A form is a request in which the digits of the keys are to be filled in.
type form struct {
	prefix string // of the keys
	terms  []Terms
	begin  []byte
	parts  []part // of key k: parts[k % len(parts)]
}

type part struct{ before, after []byte }

func (p *Protocol) form(prefix string, checks int, terms ...Terms) *form {
	f := &form{prefix: prefix, terms: terms}
	if p.begin != nil {
		f.begin = p.begin(checks)
	}
	for _, t := range terms {
		if p.check == nil {
			break
		}
		before, after, _ := bytes.Cut(p.check(prefix+blank, t), []byte(blank))
		f.parts = append(f.parts, part{before, after})
	}
	return f
}

// fill appends the request for these keys.
func (f *form) fill(b []byte, keys []uint32) []byte {
	b = append(b, f.begin...)
	for _, k := range keys {
		p := &f.parts[int(k)%len(f.parts)]
		b = append(append(b, p.before...), blank...)
		for i := len(b) - 1; i >= len(b)-len(blank); i, k = i-1, k/10 {
			b[i] = byte('0' + k%10)
		}
		b = append(b, p.after...)
	}
	return b
}

// A link leads to one address. It is for one goroutine.
type link interface {
	// ask sends a request for some keys, and fills in the replies. They are Failed where there was
	// no answer.
	ask(f *form, keys []uint32, replies []Reply, via *Shares) error
	Close()
}

// A byteLink is a link whose requests and answers are bytes.
type byteLink struct {
	*Protocol
	// exchange sends a request. The answer is valid until the next one.
	exchange func(request []byte) (status int, answer []byte, err error)
	close    func()
	request  []byte
}

func (l *byteLink) Close() { l.close() }

func (l *byteLink) ask(f *form, keys []uint32, replies []Reply, via *Shares) error {
	l.request = f.fill(l.request[:0], keys)
	status, answer, err := l.exchange(l.request)
	if err == nil {
		err = l.read(status, answer, replies, via)
	}
	if err != nil {
		clear(replies) // Failed
	}
	return err
}

// A linkCaller sends its requests over the links in turn.
type linkCaller struct {
	*Protocol
	checks *form
	links  []link
	next   int
}

// pause is how long a caller rests after an error, so that a server that is gone is not dialed in a
// tight loop.
const pause = 5 * time.Millisecond

func (c *linkCaller) Ask(keys []uint32, other *Terms, replies []Reply, via *Shares) error {
	f := c.checks
	if other != nil {
		f = c.form(f.prefix, 1, *other)
	}
	l := c.links[c.next]
	c.next++
	if c.next == len(c.links) {
		c.next = 0
	}
	if err := l.ask(f, keys, replies, via); err != nil {
		time.Sleep(pause)
		return fmt.Errorf("ask %s: %w", c.name, err)
	}
	return nil
}

func (c *linkCaller) Close() {
	for _, l := range c.links {
		l.Close()
	}
}
