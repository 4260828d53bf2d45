package accesslog

import (
	"errors"
	"regexp"
	"strings"

	"github.com/valyala/fastjson"
)

var (
	errJSON    = errors.New("the line is not a single JSON object; if the file is indented or a list, pipe it through jq -c '.' or jq -c '.[]'")
	errRecords = errors.New("the line has a list of records; pipe the file through jq -c '.records[]'")
)

// readJSON parses a JSON line from Caddy, Traefik, Envoy, nginx or an application.
func (p *parser) readJSON(line string, e *Entry) error {
	if line[0] != '{' && isPartOfJSON(line) {
		return errJSON
	}
	if line[0] != '{' {
		return p.readConsole(line, e)
	}
	o, err := p.json.Parse(line)
	if err != nil {
		return errJSON
	}
	if s := jsonText(o.Get("log")); s != "" && o.Exists("stream") {
		return p.read(strings.TrimSpace(s), e) // Docker wraps the container's line
	}
	e.object = o
	if isStintLine(o) {
		return readStint(line, e)
	}
	if o.Exists("records") && o.Get("records").Type() == fastjson.TypeArray {
		return errRecords
	}
	return p.readNamed(e, func(of *part) string { return jsonText(findPart(o, of)) })
}

// isPartOfJSON reports whether a line starts a list, or is from the middle of indented JSON.
func isPartOfJSON(line string) bool {
	if rest, ok := strings.CutPrefix(line, "["); ok {
		rest = strings.TrimSpace(rest)
		return rest == "" || rest[0] == '{' || rest == "]"
	}
	return line[0] == '}' || line[0] == ']' || jsonMember.MatchString(line)
}

var jsonMember = regexp.MustCompile(`^"[^"]*" ?:`)

// readConsole parses Caddy's console format, which it uses on a terminal.
//
//	TIME <tab> LEVEL <tab> LOGGER <tab> MESSAGE <tab> {…}
func (p *parser) readConsole(line string, e *Entry) error {
	at, rest, _ := strings.Cut(line, "\t")
	start := strings.Index(rest, "\t{")
	if start < 0 || !strings.Contains(rest[:start], "http.log.access") {
		return errUnknown
	}
	o, err := p.json.Parse(rest[start+1:])
	if err != nil {
		return errJSON
	}
	e.object = o
	return p.readNamed(e, func(of *part) string {
		if of == &p.parts.time {
			return at
		}
		return jsonText(findPart(o, of))
	})
}

// findPart returns the value of the first of a part's names that is a string or number in o.
func findPart(o *fastjson.Value, of *part) *fastjson.Value {
	if of.last != "" {
		if v := scalar(find(o, of.last)); v != nil {
			return v
		}
	}
	for _, name := range of.names {
		if v := scalar(find(o, name)); v != nil {
			of.last = name
			return v
		}
	}
	return nil
}

func scalar(v *fastjson.Value) *fastjson.Value {
	if v == nil || (v.Type() != fastjson.TypeString && v.Type() != fastjson.TypeNumber) {
		return nil
	}
	return v
}

// find returns the value at a name or dotted path. A name may itself contain dots.
func find(o *fastjson.Value, name string) *fastjson.Value {
	if v := o.Get(name); v != nil {
		return v
	}
	for i := range len(name) {
		if name[i] == '.' {
			if inner := o.Get(name[:i]); inner != nil && inner.Type() == fastjson.TypeObject {
				return find(inner, name[i+1:])
			}
		}
	}
	return nil
}

// jsonText returns a value as a string. For an array it returns the first element.
func jsonText(v *fastjson.Value) string {
	if v == nil {
		return ""
	}
	switch v.Type() {
	case fastjson.TypeString:
		return string(v.GetStringBytes())
	case fastjson.TypeNumber, fastjson.TypeTrue, fastjson.TypeFalse:
		return v.String()
	case fastjson.TypeArray:
		if list := v.GetArray(); len(list) > 0 {
			return jsonText(list[0])
		}
	}
	return ""
}

// jsonHeader finds a request header. Caddy and others log an object with all headers. Traefik logs
// request_X-User, and nginx http_x_user, after its variable names.
func jsonHeader(o *fastjson.Value, name string) []string {
	for _, path := range [...]string{"request.headers", "headers", "request_headers", "req.headers"} {
		headers := find(o, path)
		if headers == nil || headers.Type() != fastjson.TypeObject {
			continue
		}
		var found *fastjson.Value
		headers.GetObject().Visit(func(key []byte, v *fastjson.Value) {
			if strings.EqualFold(string(key), name) {
				found = v
			}
		})
		return jsonValues(found)
	}
	snakeCase := strings.ToLower(strings.ReplaceAll(name, "-", "_"))
	for _, key := range [...]string{"request_" + name, "http_" + snakeCase, snakeCase, strings.ToLower(name), name} {
		if v := jsonValues(o.Get(key)); v != nil {
			return v
		}
	}
	if v := jsonValues(o.Get("cs(" + name + ")")); v != nil { // CloudFront, as in w3c.go
		return []string{unescapeURL(unescapeURL(v[0]))}
	}
	if name == "User-Agent" {
		return jsonValues(find(o, "properties.userAgent")) // Azure
	}
	return nil
}

func jsonValues(v *fastjson.Value) []string {
	if v == nil {
		return nil
	}
	if v.Type() != fastjson.TypeArray {
		if s := jsonText(v); !isAbsent(s) {
			return []string{s}
		}
		return nil
	}
	var out []string
	for _, one := range v.GetArray() {
		if s := jsonText(one); !isAbsent(s) {
			out = append(out, s)
		}
	}
	return out
}
