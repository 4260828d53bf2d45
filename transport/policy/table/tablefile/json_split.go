package tablefile

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
	"iter"
)

// This file takes JSON apart without copying it.

const jsonSpace = " \t\r\n"

// newDecoder returns a decoder that reads text in place. An export may repeat a name, or have text in another encoding.
func newDecoder(text []byte) *jsontext.Decoder {
	return jsontext.NewDecoder(bytes.NewBuffer(text), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
}

// nextValue returns the next value of a decoder that reads text. Unlike that of ReadValue, it stays valid.
func nextValue(d *jsontext.Decoder, text []byte) (json.RawMessage, error) {
	value, err := d.ReadValue()
	end := int(d.InputOffset())
	return text[end-len(value) : end], err
}

// splitJSON returns the top-level values of a text. ok is false unless all are valid lists or objects.
func splitJSON(text []byte) (values []json.RawMessage, ok bool) {
	for d := newDecoder(text); ; {
		switch value, err := nextValue(d, text); {
		case errors.Is(err, io.EOF):
			return values, true
		case err != nil || (value[0] != '[' && value[0] != '{'):
			return nil, false
		default:
			values = append(values, value)
		}
	}
}

// itemsOf returns the items of a valid list. For an object, it returns each name and each value.
func itemsOf(container json.RawMessage) iter.Seq[json.RawMessage] {
	return func(yield func(json.RawMessage) bool) {
		d := newDecoder(container)
		_, _ = d.ReadToken() // the opening bracket
		for d.PeekKind() != ']' && d.PeekKind() != '}' {
			item, err := nextValue(d, container)
			if err != nil || !yield(item) {
				return
			}
		}
	}
}

// firstKind returns the first byte of the first item of a list, or 0 if it is empty.
func firstKind(list json.RawMessage) byte {
	if inside := bytes.TrimLeft(list[1:len(list)-1], jsonSpace); len(inside) > 0 {
		return inside[0]
	}
	return 0
}

// fieldsOf returns the fields of a valid object.
func fieldsOf(object json.RawMessage) iter.Seq2[string, json.RawMessage] {
	return func(yield func(string, json.RawMessage) bool) {
		var name json.RawMessage
		for item := range itemsOf(object) {
			if name == nil {
				name = item
				continue
			}
			if !yield(unquote(name), item) {
				return
			}
			name = nil
		}
	}
}

func unquote(quoted json.RawMessage) string {
	if !bytes.ContainsRune(quoted, '\\') {
		return string(quoted[1 : len(quoted)-1])
	}
	var text string
	_ = json.Unmarshal(quoted, &text) // it is valid
	return text
}
