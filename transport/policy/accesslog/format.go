package accesslog

import (
	"errors"
	"fmt"
	"strings"

	"github.com/valyala/fastjson"
)

// A format reads one line into an empty entry. Its errors have no text of the line in them, because
// that may be a secret.
type format struct {
	name string
	read func(p *parser, line string, e *Entry) error
}

// formats are told apart by their form: no line fits two of them.
var formats = []format{
	{"common", (*parser).readCommon},
	{"json", (*parser).readJSON},
	{"envoy", (*parser).readEnvoy},
	{"haproxy", (*parser).readHAProxy},
	{"alb", (*parser).readALB},
}

// Formats returns the names of the built-in formats.
func Formats() []string {
	names := make([]string, len(formats))
	for i := range formats {
		names[i] = formats[i].name
	}
	return names
}

// A Form specifies how log lines are parsed. The zero Form accepts every built-in format.
type Form struct {
	Format string            // one of Formats, or an nginx or Apache format string; "" detects it
	Fields map[string]string // maps names in Parts to the log's nonstandard field names
}

var (
	errUnknown = errors.New("the line matches no known log format")
	// Servers log what is not HTTP, and connections on which nothing was asked. No rate limiter
	// sees them.
	errNoRequest = errors.New("no request: the connection sent nothing, or did not speak HTTP")
	errShort     = errors.New("the line is truncated")
	errTime      = errors.New("the timestamp cannot be parsed")
	errClient    = errors.New("the client is not an IP address")
)

// A parser reads the lines of one log.
type parser struct {
	formats []format // those that are allowed
	exact   bool     // nothing may stand in front of a line
	fixed   bool     // the user named the format
	last    int      // the one that read the last line, which is tried first
	json    fastjson.Parser
	parts   parts
	times   timeCache
}

// newParser returns a parser for lines of this form. A format with variables is the user's own.
func newParser(form Form) (*parser, error) {
	p, name := &parser{formats: formats, parts: known.with(form.Fields), fixed: form.Format != ""}, form.Format
	if name == "" {
		return p, nil
	}
	if f, ok := newW3C(name); ok {
		p.formats, p.exact = []format{f}, true
		return p, nil
	}
	if strings.ContainsAny(name, "$%") {
		t, err := newTemplate(name, &p.parts)
		if err != nil {
			return nil, err
		}
		p.formats, p.exact = []format{{name, t.read}}, true
		return p, nil
	}
	for i := range formats {
		if formats[i].name == name {
			p.formats = formats[i : i+1]
			return p, nil
		}
	}
	return nil, fmt.Errorf("unknown format %q; use one of %s, or a custom format such as '$remote_addr [$time_local] \"$request\"'", name, strings.Join(Formats(), ", "))
}

// read reads a line in whatever format it has. If it has none, the error is that of the format that
// it looks like.
func (p *parser) read(line string, e *Entry) error {
	if !p.exact {
		line = withoutPrefix(line)
	}
	if line == "" {
		return errUnknown
	}
	best := errUnknown
	for i := range p.formats {
		at := (p.last + i) % len(p.formats)
		*e = Entry{headers: e.headers[:0], fields: e.fields[:0]}
		err := p.formats[at].read(p, line, e)
		if err == nil {
			p.last = at
			return nil
		}
		if best == errUnknown {
			best = err
		}
	}
	return best
}
