package ticket

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
)

// A batch is the body of a call: a JSON object with a list of items. A line break and the items'
// attachments may follow it.
type batch[T any] struct {
	items   []T
	timeout time.Duration
	// failed is the index of the item that caused an error, or -1.
	failed int
}

// callOptions accept what encoding/json accepts. Its way of reporting errors would take a second pass over each item.
var callOptions = json.JoinOptions(jsonv1.DefaultOptionsV1(), jsonv1.ReportErrorsWithLegacySemantics(false), json.RejectUnknownMembers(true))

var decoders = sync.Pool{New: func() any { return new(jsontext.Decoder) }}

// parseBatch reads a batch whose items are in the field list.
func parseBatch[T any](body []byte, list string, validate func(*T) error) (*batch[T], *transport.Problem) {
	b := &batch[T]{timeout: transport.DefaultTimeout, failed: -1}
	body = bytes.TrimPrefix(body, []byte("\uFEFF"))
	decoder := decoders.Get().(*jsontext.Decoder)
	decoder.Reset(bytes.NewBuffer(body[:min(len(body), transport.MaxRequest)]), callOptions) // it reads a Buffer in place
	defer func() {
		decoder.Reset(http.NoBody) // the pool must not keep the body
		decoders.Put(decoder)
	}()
	err := b.readObject(decoder, list)
	if err == nil {
		err = b.attach(body[decoder.InputOffset():])
	}
	for i := 0; err == nil && i < len(b.items); i++ {
		b.failed, err = i, validate(&b.items[i])
	}
	if err == nil {
		return b, nil
	}
	p := &transport.Problem{Status: http.StatusBadRequest, Detail: describe(err), Check: -1}
	switch {
	case errors.Is(err, errTooMany):
		p.Status = http.StatusRequestEntityTooLarge
	case isTruncated(err) && len(body) > transport.MaxRequest:
		p.Status = http.StatusRequestEntityTooLarge
		p.Detail = fmt.Sprintf("the JSON exceeds %d bytes; send smaller batches, and attach large bodies", transport.MaxRequest)
	case b.failed >= 0:
		p.Detail = fmt.Sprintf("%s[%d]: %s", list, b.failed, p.Detail)
	}
	return nil, p
}

var errTooMany = fmt.Errorf("a call has at most %d items; send them in several calls", MaxBatch)

func isTruncated(err error) bool {
	return errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF)
}

// describe returns the text of an error without the names of Go's types.
func describe(err error) string {
	if isTruncated(err) {
		return "the JSON is incomplete"
	}
	if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Sprintf("%.300s", syntax.Err)
	}
	invalid, ok := errors.AsType[*json.SemanticError](err)
	if !ok {
		return fmt.Sprintf("%.300s", err)
	}
	field := invalid.JSONPointer.LastToken()
	switch {
	case errors.Is(err, errHeaders):
		return errHeaders.Error()
	case errors.Is(err, json.ErrUnknownName):
		return "unknown field " + door.Quote(field)
	}
	found := strings.TrimSpace(kindNames[invalid.JSONKind] + " " + string(invalid.JSONValue))
	problem := fmt.Sprintf("unexpected %.40s; see /openapi.json for the type", found)
	if isItem := strings.Count(string(invalid.JSONPointer), "/") <= 2; isItem { // such as /tickets/0
		return problem
	}
	return fmt.Sprintf("%.100s: %s", field, problem)
}

var kindNames = map[jsontext.Kind]string{
	jsontext.KindString: "string", jsontext.KindNumber: "number", jsontext.KindTrue: "bool", jsontext.KindFalse: "bool",
	jsontext.KindBeginObject: "object", jsontext.KindBeginArray: "array",
}

func (b *batch[T]) readObject(decoder *jsontext.Decoder, list string) error {
	if start, err := decoder.ReadToken(); err != nil || start.Kind() != jsontext.KindBeginObject {
		return fmt.Errorf(`the body must be a JSON object such as {"%s":[…]}`, list)
	}
	for decoder.PeekKind() == jsontext.KindString {
		name, err := decoder.ReadToken()
		switch {
		case err != nil:
		case name.String() == list:
			err = b.readItems(decoder, list)
		case name.String() == "timeout_ms":
			err = b.readTimeout(decoder)
		default:
			err = fmt.Errorf("unknown field %s; a call has %s and timeout_ms", door.Quote(name.String()), list)
		}
		if err != nil {
			return err
		}
	}
	if _, err := decoder.ReadToken(); err != nil {
		return err
	}
	if len(b.items) == 0 {
		return fmt.Errorf("%s is missing or empty", list)
	}
	return nil
}

func (b *batch[T]) readTimeout(decoder *jsontext.Decoder) (err error) {
	var ms int64
	if json.UnmarshalDecode(decoder, &ms) != nil {
		return errors.New("timeout_ms must be an integer")
	}
	b.timeout, err = door.Timeout(ms)
	return err
}

// readItems decodes one item at a time, so that a long list is refused before it takes memory.
func (b *batch[T]) readItems(decoder *jsontext.Decoder, list string) error {
	if start, err := decoder.ReadToken(); err != nil || start.Kind() != jsontext.KindBeginArray {
		return fmt.Errorf("%s must be a list", list)
	}
	for decoder.PeekKind() != jsontext.KindEndArray && decoder.PeekKind() != jsontext.KindInvalid {
		at := len(b.items)
		if at == MaxBatch {
			return errTooMany
		}
		var item T
		b.items = append(b.items, item)
		if err := json.UnmarshalDecode(decoder, &b.items[at]); err != nil {
			b.failed = at
			return err
		}
	}
	_, err := decoder.ReadToken()
	return err
}

// attach gives each item its content. rest is what follows the JSON.
func (b *batch[T]) attach(rest []byte) error {
	rest = bytes.TrimPrefix(rest, []byte("\n"))
	for i := range b.items {
		item, hasContent := any(&b.items[i]).(interface{ content() *Content })
		if !hasContent {
			break
		}
		switch c := item.content(); {
		case c.Body != nil && c.Attached != nil:
			b.failed = i
			return errors.New("body and attached are mutually exclusive")
		case c.Body != nil:
			c.bytes = []byte(*c.Body)
		case c.Attached != nil && (*c.Attached < 0 || *c.Attached > len(rest)):
			b.failed = i
			return fmt.Errorf("attached is %d, but %d bytes follow the JSON and its line break", *c.Attached, len(rest))
		case c.Attached != nil:
			c.bytes, rest = rest[:*c.Attached], rest[*c.Attached:]
		}
	}
	if len(bytes.TrimSpace(rest)) > 0 {
		return fmt.Errorf("%d bytes follow the JSON that no item claims with attached", len(rest))
	}
	return nil
}
