package extproc

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	proc "github.com/envoyproxy/go-control-plane/envoy/service/ext_proc/v3"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/local"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

type message = *proc.ProcessingRequest

func with(in message, attributes map[string]any) message {
	fields, _ := structpb.NewStruct(attributes)
	in.Attributes = map[string]*structpb.Struct{filterName: fields}
	return in
}

func from(client int, in message) message {
	return with(in, map[string]any{"source.address": fmt.Sprintf("192.0.2.%d:1000", client)})
}

func upload(path string, more ...string) message {
	return newRequest(path, append(more, "content-type", "application/json")...)
}

func responseWith(pairs ...string) message {
	return &proc.ProcessingRequest{Request: &proc.ProcessingRequest_ResponseHeaders{ResponseHeaders: headersOf(append(pairs, ":status", "200")...)}}
}

func reply(code, details string, flags, attempts int) message {
	return with(responseHead(code), map[string]any{"response.code_details": details, "response.flags": flags, "upstream.request_attempt_count": attempts})
}

func responsePart(size int) message {
	in := responseBody(strings.Repeat("x", size))
	in.GetResponseBody().EndOfStream = false
	return in
}

// next describes the next answer: its kind, the hits that remain, the removed headers, and the new modes of both bodies.
func (x stream) next() string {
	out := new(proc.ProcessingResponse)
	switch err := x.RecvMsg(out); {
	case err == io.EOF:
		return "end"
	case err != nil:
		return status.Code(err).String()
	case out.OverrideMessageTimeout != nil:
		return "wait " + out.OverrideMessageTimeout.AsDuration().String() + " " + x.next()
	case out.GetImmediateResponse().GetGrpcStatus() != nil:
		return fmt.Sprint("code ", out.GetImmediateResponse().GrpcStatus.Status)
	case out.GetImmediateResponse() != nil:
		return fmt.Sprint(int(out.GetImmediateResponse().Status.Code))
	}
	text := strings.TrimPrefix(fmt.Sprintf("%T", out.Response), "*ext_procv3.ProcessingResponse_")
	changes := cmp.Or(out.GetRequestHeaders().GetResponse(), out.GetRequestBody().GetResponse(), out.GetResponseHeaders().GetResponse()).GetHeaderMutation()
	for _, h := range changes.GetSetHeaders() {
		if h.Header.Key == "X-RateLimit-Remaining" || h.Header.Key == "Stint-Would-Deny" {
			text += " " + string(h.Header.RawValue)
		}
	}
	for _, name := range changes.GetRemoveHeaders() {
		text += " -" + name
	}
	if m := out.ModeOverride; m != nil {
		text += fmt.Sprintf(" %v/%v", m.RequestBodyMode, m.ResponseBodyMode)
	}
	return text
}

// talk sends the messages of a dialog, and expects its strings as answers.
func (s *site) talk(x stream, dialog ...any) stream {
	s.t.Helper()
	for i, step := range dialog {
		if want, isAnswer := step.(string); !isAnswer {
			x.SendMsg(step)
		} else if got := x.next(); got != want {
			s.t.Errorf("step %d: the answer is %q, want %q", i, got, want)
		}
	}
	return x
}

const (
	follows   = "RequestHeaders NONE/NONE"
	wantsBody = "RequestHeaders BUFFERED_PARTIAL/NONE"
	ann       = `{"email":"ann"}`
)

func TestDialogs(t *testing.T) {
	requestTrailers := &proc.ProcessingRequest{Request: &proc.ProcessingRequest_RequestTrailers{RequestTrailers: &proc.HttpTrailers{}}}
	notFound := &proc.ProcessingRequest{Request: &proc.ProcessingRequest_ResponseTrailers{
		ResponseTrailers: &proc.HttpTrailers{Trailers: headersOf("grpc-status", "5").Headers},
	}}
	empty, webSocket := responseHead("204"), newRequest("/account", "upgrade", "websocket")
	empty.GetResponseHeaders().EndOfStream = true
	webSocket.GetRequestHeaders().Headers.Headers[0].RawValue = []byte("GET")
	isGRPC, ok := responseWith("content-type", "application/grpc"), responseHead("200")
	const streams, streamsSize = "RequestHeaders STREAMED/NONE", "ResponseHeaders 400 NONE/STREAMED"
	for name, c := range map[string]struct {
		dialog  []any
		records string
	}{
		"a final cost":   {[]any{newRequest("/plain"), follows, requestBody("", true), "RequestBody", ok, "ResponseHeaders 499", "end"}, "answered 1"},
		"no rule":        {[]any{newRequest("*", "stint-would-deny", "x"), "RequestHeaders -Stint-Would-Deny", "end"}, "answered"},
		"a WebSocket":    {[]any{webSocket, "RequestHeaders", "end"}, "answered"},
		"a false tunnel": {[]any{upload("/account", "upgrade", "websocket"), wantsBody}, ""},
		"an unread body": {[]any{upload("/status"), follows}, "abandoned 1"},
		"only trailers":  {[]any{upload("/account"), wantsBody, requestTrailers, "RequestTrailers", "end"}, "answered"},
		"a large body":   {[]any{upload("/account"), wantsBody, requestBody(ann+strings.Repeat(" ", 20_000), true), "wait 48s RequestBody NONE/NONE"}, "answered 1"},
		"an unsent body": {[]any{upload("/account", "content-length", "9000000"), follows}, "answered 1"},
		"a skipped body": {[]any{upload("/upload"), wantsBody, requestBody(strings.Repeat("x", 3_001_014), false), "wait 48s RequestBody NONE/NONE"},
			"abandoned about 3000000"},

		"a preflight":         {[]any{reply("200", "cors_response", 0, 0), "ResponseHeaders", "end"}, ""},
		"an upload times out": {[]any{upload("/account"), wantsBody, responseHead("408"), "ResponseHeaders", "end"}, ""},
		"an unchecked error":  {[]any{reply("404", viaUpstream, 0, 1), "InvalidArgument"}, ""},
		"no backend":          {[]any{newRequest("/size"), follows, reply("503", "x", 1<<5, 1), "ResponseHeaders 400", "end"}, "not_forwarded 0"},
		"a failed retry":      {[]any{newRequest("/size"), follows, reply("503", "x", 1<<5, 2), "ResponseHeaders 400", "end"}, "cut 0"},
		"a stalled upload":    {[]any{newRequest("/status"), follows, reply("408", "x", 1<<16, 1), "ResponseHeaders 499", "end"}, "abandoned 1"},
		"the API's error":     {[]any{newRequest("/status"), follows, reply("503", viaUpstream, 1<<5, 1), "ResponseHeaders 499", "end"}, "answered 0"},
		"a later filter":      {[]any{newRequest("/status"), follows, reply("403", "rbac", 0, 0), "ResponseHeaders 499", "end"}, "answered 0"},

		"early trailers":  {[]any{newRequest("/status"), follows, notFound, "InvalidArgument"}, "abandoned about 1"},
		"a low status":    {[]any{newRequest("/status"), follows, responseHead("99"), "InvalidArgument"}, "abandoned about 1"},
		"a high status":   {[]any{newRequest("/status"), follows, responseHead("1000"), "InvalidArgument"}, "abandoned about 1"},
		"a gRPC error":    {[]any{newRequest("/status"), follows, isGRPC, "ResponseHeaders 499", notFound, "ResponseTrailers", "end"}, "answered 0"},
		"a canceled call": {[]any{newRequest("/status"), follows, isGRPC, "ResponseHeaders 499"}, "abandoned 1"},
		"tokens":          {[]any{newRequest("/tokens"), "RequestHeaders -Accept-Encoding NONE/NONE"}, "abandoned about 100"},
		"no content":      {[]any{newRequest("/size"), follows, empty, "ResponseHeaders 400", "end"}, "answered 0"},
		"a download":      {[]any{newRequest("/size"), follows, ok, streamsSize, responsePart(20_000), "ResponseBody", responseBody("x"), "ResponseBody", "end"}, "answered 21"},
		"half a download": {[]any{newRequest("/size"), follows, ok, streamsSize, responsePart(7000), "ResponseBody"}, "abandoned about 7"},
		"a skipped part":  {[]any{newRequest("/size"), follows, ok, streamsSize, responsePart(3_000_000), "end"}, "stopped about 100, lost"},
		"a short export":  {[]any{newRequest("/slots"), follows, responseWith("content-length", "9"), "ResponseHeaders 499 NONE/STREAMED"}, "answered 1"},
		"a long export":   {[]any{newRequest("/slots"), follows, responseWith("content-length", "9000000"), "ResponseHeaders 499"}, "answered 1"},
		"half a stream":   {[]any{newRequest("/upload", "content-type", "application/grpc"), streams, requestBody("abc", false), "RequestBody"}, "abandoned 3"},
		"a whole stream": {[]any{newRequest("/upload", "content-type", "application/grpc"), streams, requestBody("abc", false), "RequestBody",
			requestTrailers, "RequestTrailers"}, "abandoned 3"},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, transport.Allow, func(s *site) {
				s.talk(s.open(), c.dialog...).cancel()
				s.expectRecords(c.records)
			})
		})
	}
}

func TestAStreamEndsAtItsLimit(t *testing.T) {
	const text = "name: api\nkey: [ip]\nrules: { upload: { limits: 10000/1d, cost: { expr: request.size } } }\n"
	withPolicy(t, text, transport.Allow, func(s *site) {
		part := requestBody(strings.Repeat("x", 5000), false)
		s.talk(s.open(), newRequest("/upload", "content-type", "application/grpc"), "RequestHeaders STREAMED/NONE",
			part, "RequestBody", part, "RequestBody", part, "429").cancel()
		s.expectRecords("limited 10000")
	})
}

func TestAPlainUploadWithoutALengthFinishes(t *testing.T) {
	const text = "name: api\nkey: [ip]\nrules: { upload: { limits: 10000/1d, cost: { expr: request.size } } }\n"
	for _, buffered := range []int{0, 1, 5000} {
		withPolicy(t, text, transport.Allow, func(s *site) {
			part := requestBody(strings.Repeat("x", 20_000), false)
			x := s.talk(s.open(), upload("/upload"), wantsBody, requestBody(strings.Repeat("x", buffered), false), "RequestBody NONE/NONE")
			s.talk(x, part, "RequestBody", part, "RequestBody").cancel()
		})
	}
}

// Invoices leave estimates out by default, so a client must not get one by leaving an upload.
func TestAnUploadIsAnEstimateOnlyIfItMayGoOn(t *testing.T) {
	pause := func(d time.Duration) func(*site, stream) {
		return func(*site, stream) { time.Sleep(d) }
	}
	for name, c := range map[string]struct {
		beforeEnd func(*site, stream)
		record    string
	}{
		"the client leaves":        {pause(time.Second), "abandoned 7"},
		"the connection is silent": {pause(3 * time.Second), "abandoned about 7"},
		"the connection closes":    {func(s *site, _ stream) { s.locked(func() { s.conn.Close() }) }, "abandoned about 7"},
		"the stream is refused":    {func(s *site, x stream) { s.talk(x, responseHead("99"), "InvalidArgument") }, "abandoned about 7"},
		"only the stream is silent": {func(s *site, _ stream) {
			for range 5 {
				time.Sleep(time.Second)
				s.open()
			}
		}, "abandoned 7"},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, transport.Allow, func(s *site) {
				s.open().cancel()
				time.Sleep(5 * time.Second) // a silence before the request does not count
				x := s.talk(s.open(), newRequest("/upload", "content-length", "6000000"), "RequestHeaders STREAMED/NONE", requestBody("7 bytes", false), "RequestBody")
				c.beforeEnd(s, x)
				x.cancel()
				s.expectRecords(c.record)
			})
		})
	}
}

func TestVerdictsAreCounted(t *testing.T) {
	withSite(t, transport.Deny, func(s *site) {
		s.door.Missing = func(name string) bool { return name == "elsewhere" }
		page := newRequest("/quota")
		page.GetRequestHeaders().Headers.Headers[0].RawValue = []byte("GET")
		s.talk(s.open(), page, "200", "end")
		s.talk(s.open(), upload("/account"), wantsBody, requestBody(ann, true), "RequestBody NONE/NONE")
		s.talk(s.open(), upload("/account", "content-length", fmt.Sprint(len(ann))), wantsBody, requestBody(ann, false), "429", "end")
		s.talk(s.open(), upload("/account"), wantsBody, requestBody(ann, false), "RequestBody NONE/NONE") // the rest may name another
		s.talk(s.open(), newRequest("/account", "content-type", "application/grpc"), "code 8")
		s.talk(s.open(), from(1, newRequest("/trial")), "RequestHeaders")
		s.talk(s.open(), from(2, newRequest("/trial")), "RequestHeaders")
		s.talk(s.open(), from(1, newRequest("/trial")), "RequestHeaders trial")
		s.talk(s.open(policyKey, "api"), newRequest("/other"), "RequestHeaders")
		s.talk(s.open(policyKey, "elsewhere"), newRequest("/plain"), "503")
		s.talk(s.open(policyKey, "nowhere"), newRequest("/plain"), "InvalidArgument")
		if got, want := s.door.Stats(), (door.Stats{Allowed: 6, Denied: 2, Bad: 1, Unavailable: 1, Unplanned: 1, Missing: 1, Unmatched: 1}); got != want {
			t.Errorf("Stats() = %+v, want %+v", got, want)
		}
	})
}

func TestEveryWaitAsksForTime(t *testing.T) {
	const text = doortest.Issuer + `name: api
attributes: { user: { claim: sub }, email: { json: email } }
rules:
  queue:   { key: [user, ip], limits: 1/10s token_bucket, delay: 20s }
  account: { match: /account, key: [email], limits: 9/1h }
`
	withPolicy(t, text, transport.Allow, func(s *site) {
		large := requestBody(ann+strings.Repeat(" ", 20_000), true)
		s.talk(s.open(), newRequest("/", "authorization", doortest.Bearer("a")), "wait 40s "+follows)
		s.talk(s.open(), newRequest("/", "authorization", doortest.Bearer("b")), "wait 40s "+follows) // for the key, and then for its turn
		s.talk(s.open(), upload("/account", "authorization", doortest.Bearer("c")), "wait 40s "+wantsBody, large, "wait 55s RequestBody NONE/NONE")
		s.memory.Resize(100_000)
		s.talk(s.open(), upload("/account"), wantsBody, large, "wait 55s 429") // it would keep most of the memory
		time.AfterFunc(time.Second, s.door.CloseStreams)
		s.talk(s.open(), newRequest("/"), "wait 40s end")
		s.talk(s.open(), upload("/account"), "end")
	})
}

func TestABlockEndsARunningRequest(t *testing.T) {
	withSite(t, transport.Allow, func(s *site) {
		x := s.talk(s.open(), newRequest("/size"), follows)
		s.locked(func() {
			if s.running != 1 {
				t.Errorf("%d requests count as running, want 1", s.running)
			}
			s.isBlocked = true
		})
		s.talk(x, "403", "end")
		s.expectRecords("blocked 0")
	})
}

func TestALostSlotEndsItsRequest(t *testing.T) {
	withPolicy(t, "name: api\nkey: [ip]\nrules: { r: { limits: 1 concurrent max=9s } }", transport.Allow, func(s *site) {
		x := s.talk(s.open(), newRequest("/"), follows)
		s.locked(func() { s.Node = local.New(0, 1, 1<<12) })
		s.talk(s.open(), newRequest("/"), follows)
		s.talk(x, "502", "end")
		s.expectRecords("stopped 1")
	})
}

func TestReadRequest(t *testing.T) {
	for source, want := range map[string]string{
		"192.0.2.1:80": "192.0.2.1 [a] 1 true", "/run/s": "127.0.0.1 [a,192.0.2.1] 1 true", "@s": "127.0.0.1 [a,192.0.2.1] 1 true",
	} {
		r, _, err := readRequest(with(newRequest("/", "x-forwarded-for", "a,192.0.2.1"), map[string]any{"source.address": source}))
		if got := fmt.Sprint(r.Peer, r.Header("X-Forwarded-For"), r.PeerHop, r.HasContentLength); err != nil || got != want {
			t.Errorf("a request from %s is read as %q, %v; want %q", source, got, err, want)
		}
	}
	for header, want := range map[[2]string]int64{{"content-length", "7"}: 7, {"content-length", "-7"}: -1, {"transfer-encoding", "chunked"}: -1, {"a", "b"}: 0} {
		in := newRequest("/", "upgrade", "websocket", header[0], header[1])
		in.GetRequestHeaders().Headers.Headers[0].RawValue = []byte("GET")
		if r, _, _ := readRequest(in); r.ContentLength != want {
			t.Errorf("an upgrade with %v has the length %d, want %d", header, r.ContentLength, want)
		}
	}
}
