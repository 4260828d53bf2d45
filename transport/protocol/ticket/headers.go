package ticket

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"net/textproto"
	"slices"
	"unicode"
)

// Headers has the values of each header by its canonical name. In JSON a name has any case, and a
// value is a string or a list of strings.
type Headers map[string][]string

// usualHeaders is the number of headers for which room is made at once.
const usualHeaders = 8

// UnmarshalJSONFrom implements json.UnmarshalerFrom.
func (h *Headers) UnmarshalJSONFrom(decoder *jsontext.Decoder) error {
	start, err := decoder.ReadToken()
	if err != nil || start.Kind() == jsontext.KindNull {
		*h = Headers{}
		return err
	}
	if start.Kind() != jsontext.KindBeginObject {
		return errHeaders
	}
	all := Headers{}
	lines := make([]string, 0, usualHeaders) // the lists of all headers share it
	for decoder.PeekKind() == jsontext.KindString {
		sent, err := decoder.ReadToken()
		if err != nil {
			return err
		}
		name := textproto.CanonicalMIMEHeaderKey(sent.String())
		from := len(lines)
		if lines, err = appendLines(lines, decoder); err != nil {
			return err
		}
		if earlier := all[name]; earlier != nil {
			all[name] = append(earlier, lines[from:]...)
		} else if len(lines) > from || name == MethodEntry { // empty, it says that the form names no method
			all[name] = slices.Clip(lines[from:])
		}
	}
	*h = all
	_, err = decoder.ReadToken()
	return err
}

// appendLines reads the value of a header.
func appendLines(lines []string, decoder *jsontext.Decoder) ([]string, error) {
	if decoder.PeekKind() == jsontext.KindString {
		line, err := decoder.ReadToken()
		if err != nil {
			return nil, err
		}
		return append(lines, line.String()), nil
	}
	var value any
	if err := json.UnmarshalDecode(decoder, &value); err != nil {
		return nil, err
	}
	values, isList := value.([]any)
	if !isList {
		values = []any{value}
	}
	for _, value := range values {
		line, ok := headerLine(value)
		if !ok {
			return nil, errHeaders
		}
		lines = append(lines, line)
	}
	return lines, nil
}

// headerLine returns a string, or the bytes of {"latin1": TEXT}, which need not be UTF-8.
func headerLine(value any) (line string, ok bool) {
	wrapped, isWrapped := value.(map[string]any)
	if !isWrapped {
		line, ok = value.(string)
		return line, ok
	}
	text, ok := wrapped["latin1"].(string)
	raw := make([]byte, 0, len(text))
	for _, c := range text {
		raw, ok = append(raw, byte(c)), ok && c <= unicode.MaxLatin1
	}
	return string(raw), ok
}

var errHeaders = errors.New(`headers must be an object whose values are strings or lists of strings; other bytes are {"latin1":"…"}`)

func (h Headers) values(name string) []string { return h[textproto.CanonicalMIMEHeaderKey(name)] }

func (h Headers) first(name string) string {
	if values := h.values(name); len(values) > 0 {
		return values[0]
	}
	return ""
}
