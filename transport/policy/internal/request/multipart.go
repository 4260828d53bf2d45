package request

import (
	"bytes"
	"fmt"
	"mime"
	"net/url"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
)

// This file reads multipart/form-data (RFC 7578). Parsers differ on everything that is odd: lone
// line feeds, text in front of the first part, a name twice. A caller could use that to show the
// limiter another value than the application. So a body is only read if it is written as browsers
// and HTTP libraries write it.

// A partReader keeps the fields that have one of some names, but no files. The body passes by in
// pieces of any size.
type partReader struct {
	names   []string
	kept    []byte // as a urlencoded form has them
	invalid bool   // it is not written as usual, or there is more to keep than fits

	delimiter []byte // two hyphens and the boundary
	rest      []byte // what may be the beginning of a delimiter, and the line end in front of it
	part      []byte // what has come behind the last delimiter, up to maxFieldText
	size      int    // of all that has come behind it
	parts     int    // how many delimiters there were
	capacity  int    // for fields to keep
}

func newPartReader(names []string, boundary string) partReader {
	return partReader{names: names, delimiter: []byte("--" + boundary), invalid: boundary == "", capacity: maxFieldText}
}

func (r *partReader) write(piece []byte) {
	for r.rest = append(r.rest, piece...); !r.invalid; {
		i := bytes.Index(r.rest, r.delimiter)
		if i < 0 {
			r.move(max(len(r.rest)-len(r.delimiter)-1, 0))
			return
		}
		line := bytes.HasSuffix(r.rest[:i], lineEnd)
		r.move(i)
		r.rest = r.rest[len(r.delimiter):]
		r.end(line)
		r.part = r.part[:0]
		r.size = 0
		r.parts = r.parts + 1
	}
}

var lineEnd, blankLine = []byte("\r\n"), []byte("\r\n\r\n")

func (r *partReader) move(n int) {
	r.size += n
	r.part = append(r.part, r.rest[:min(n, maxFieldText-len(r.part))]...)
	r.rest = append(r.rest[:0], r.rest[n:]...)
}

// end looks at what is in front of a delimiter. line: a line ends there.
func (r *partReader) end(line bool) {
	if r.parts == 0 { // nothing may be in front of the first one
		r.invalid = r.size > 0 && string(r.part) != "\r\n"
		return
	}
	head, value, whole := bytes.Cut(bytes.TrimSuffix(r.part, lineEnd), blankLine)
	head, begins := bytes.CutPrefix(head, lineEnd)
	name, isFile, known := readPartHead(string(head))
	r.invalid = !line || !whole || !begins || !known
	if !r.invalid && !isFile && slices.ContainsFunc(r.names, func(s string) bool { return sameFieldName(name, s) }) {
		r.capacity -= r.size
		r.invalid = r.capacity < 0
		r.kept = fmt.Appendf(r.kept, "%s=%s&", url.QueryEscape(name), url.QueryEscape(string(value)))
	}
}

func (r *partReader) isComplete() bool {
	end, last := bytes.CutPrefix(append(r.part, r.rest...), []byte("--"))
	return !r.invalid && r.parts > 0 && r.size <= maxFieldText && last && len(bytes.Trim(end, "\r\n")) == 0
}

// readPartHead reads the header of a part. ok is false if it is odd.
func readPartHead(head string) (name string, isFile, ok bool) {
	for line := range strings.SplitSeq(head, "\r\n") {
		field, value, found := strings.Cut(line, ":")
		if !found || !yamlfile.IsOf(field, "-") || strings.ContainsFunc(line, isControl) {
			return "", false, false
		}
		switch strings.ToLower(field) {
		case "content-disposition":
			// `name*` has the name in another way, and applications differ on which of the two counts.
			extended := strings.Contains(strings.ReplaceAll(strings.ToLower(value), "filename*", ""), "name*")
			disposition, params, err := mime.ParseMediaType(value)
			if ok || err != nil || extended || disposition != "form-data" {
				return "", false, false
			}
			name = params["name"]
			isFile = params["filename"] != ""
			ok = true
		case "content-type":
			_, params, err := mime.ParseMediaType(value)
			if latin, known := readCharset(params["charset"]); err != nil || latin || !known {
				return "", false, false
			}
		case "content-transfer-encoding":
			if !slices.Contains([]string{"7bit", "8bit", "binary"}, strings.ToLower(strings.TrimSpace(value))) {
				return "", false, false
			}
		}
	}
	return name, isFile, ok
}

func isControl(r rune) bool { return (r < ' ' && r != '\t') || r == 0x7f }
