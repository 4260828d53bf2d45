package accesslog

import (
	"errors"
	"fmt"
	"strings"

	"github.com/valyala/fastjson"
)

// A format parses one line into an empty entry. Its errors never quote the line, which may contain
// secrets.
type format struct {
	name string
	read func(p *parser, line string, e *Entry) error
}

// formats are distinguished by structure: no line matches two of them.
var formats = []format{
	{"common", (*parser).readCommon},
	{"json", (*parser).readJSON},
	{"envoy", (*parser).readEnvoy},
	{"haproxy", (*parser).readHAProxy},
	{"alb", (*parser).readALB},
	{"nginx-proxy-manager", (*parser).readNPM},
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
	// Servers also log idle connections and traffic that is not HTTP. A rate limiter never sees those.
	errNoRequest = errors.New("no request: the connection sent nothing, or did not speak HTTP")
	errTruncated = errors.New("the line is truncated")
	errTime      = errors.New("the timestamp cannot be parsed")
	errClient    = errors.New("the client is not an IP address")

	errHAProxyConnection = errors.New("HAProxy logged only the connection; set option httplog")
	errDefaultRoute      = errors.New(`the route $default does not say the path; add "path": "$context.path" to the log format`)
)

// A parser reads the lines of one log.
type parser struct {
	formats []format // the candidates
	exact   bool     // lines have no prefix to strip
	fixed   bool     // the user named the format
	last    int      // the format of the previous line, which is tried first
	json    fastjson.Parser
	parts   parts
	times   timeCache
}

// newParser returns a parser for form. A format that contains variables is a custom template.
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
	return nil, fmt.Errorf("unknown format %q; use one of %s, or a custom format such as '$remote_addr [$time_local] \"$request\"'",
		name, strings.Join(Formats(), ", "))
}

// read parses a line in any candidate format. If none matches, it returns the error of the format
// that the line resembles.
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
	if best == errUnknown && lacksW3CHeader(line) {
		return errNoFields
	}
	return best
}
