package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"reflect"
	"strings"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/transport/sys/socket"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

// requireJSON rejects requests that are not JSON. Another site can make a browser send a request
// here, but not with this content type.
func requireJSON(r *http.Request) error {
	if t, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || t != "application/json" {
		return problem(http.StatusUnsupportedMediaType, "the request must have Content-Type: application/json")
	}
	return nil
}

// readJSON reads the body.
func readJSON(r *http.Request, into any) error {
	if err := requireJSON(r); err != nil {
		return err
	}
	// Windows programs send a byte order mark.
	d := json.NewDecoder(textfile.NewReader(r.Body))
	d.DisallowUnknownFields()
	err := d.Decode(into)
	if err == nil {
		if _, more := d.Token(); more != io.EOF {
			err = &json.SyntaxError{Offset: d.InputOffset()}
		}
	}
	if tooLong, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return problem(http.StatusRequestEntityTooLarge, describeTooLarge(tooLong.Limit))
	}
	if err != nil {
		return errors.New(describeBodyError(err, into))
	}
	return nil
}

// maxChangeBody limits the body of every request except a push.
const maxChangeBody = 64 << 10

func describeTooLarge(limit int64) string {
	switch {
	case limit <= maxChangeBody:
		return fmt.Sprintf("the request body exceeds %d bytes", limit)
	case limit < maxPushBody:
		return fmt.Sprintf("not enough memory: this node accepts a request body of at most %d bytes; push less, "+
			"or give the nodes more memory", limit)
	}
	return fmt.Sprintf("the request body exceeds %d bytes; the policy files may total %d bytes", limit, adminapi.MaxPolicies)
}

// discardRest reads what a handler has left of a long body. If the server closed the connection while the client is
// still sending, the client would see a reset instead of the response.
func discardRest(w http.ResponseWriter, r *http.Request) {
	mayBeLong := r.ContentLength < 0 || r.ContentLength > maxChangeBody
	if r.ProtoMajor == 1 && mayBeLong && http.NewResponseController(w).Flush() == nil {
		_, _ = io.CopyN(io.Discard, r.Body, socket.LingerBytes) // the server's ReadTimeout bounds this
	}
}

// describeBodyError explains a decoding error. A field's `want` tag describes its valid values.
func describeBodyError(err error, into any) string {
	fields := reflect.TypeOf(into).Elem()
	var names []string
	wants := map[string]string{}
	for i := range fields.NumField() {
		tag := fields.Field(i).Tag
		name, _, _ := strings.Cut(tag.Get("json"), ",")
		names = append(names, name)
		wants[name] = tag.Get("want")
	}
	if wrong := (*json.UnmarshalTypeError)(nil); errors.As(err, &wrong) {
		name, _, _ := strings.Cut(wrong.Field, ".")
		if name == "" {
			return fmt.Sprintf("the body must be a JSON object with %s: %s", names[0], wants[names[0]])
		}
		return fmt.Sprintf("%s must be %s", name, wants[name])
	}
	if unknown, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		plain := strings.ToLower(strings.Trim(unknown, `"`))
		for _, name := range names {
			if plain != "" && (strings.HasPrefix(name, plain) || strings.HasPrefix(plain, name)) {
				return fmt.Sprintf("unknown field %s; did you mean %s? It must be %s", unknown, name, wants[name])
			}
		}
		return fmt.Sprintf("unknown field %s; valid fields are: %s", unknown, strings.Join(names, ", "))
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Sprintf("the body is empty or truncated: send a JSON object with %s: %s", names[0], wants[names[0]])
	}
	if wrong := (*json.SyntaxError)(nil); errors.As(err, &wrong) {
		_, example, _ := strings.Cut(wants[names[0]], "such as ")
		return fmt.Sprintf("invalid JSON at byte %d: send one object, with double quotes around names and strings: {%q: %s}",
			wrong.Offset, names[0], example)
	}
	return "cannot read the request body: " + err.Error()
}
