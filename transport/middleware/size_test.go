package middleware

import (
	"bytes"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"

	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

// upload posts a body, and returns the status and X-RateLimit-Remaining.
func upload(t *testing.T, s *httptest.Server, path string, body []byte, chunked bool, coding string) (status, remaining int) {
	t.Helper()
	var from io.Reader = bytes.NewReader(body)
	if chunked {
		from = io.MultiReader(from) // hides the length
	}
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+path, from)
	r.Header.Set("Content-Type", "application/json")
	if coding != "" {
		r.Header.Set("Content-Encoding", coding)
	}
	resp, err := s.Client().Do(r)
	if err != nil {
		t.Error(err)
		return 0, 0
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	remaining, _ = strconv.Atoi(resp.Header.Get("X-RateLimit-Remaining"))
	return resp.StatusCode, remaining
}

func encoded(format string, text []byte) []byte {
	var b bytes.Buffer
	var w io.WriteCloser = gzip.NewWriter(&b)
	switch format {
	case "zlib":
		w = zlib.NewWriter(&b)
	case "flate":
		w, _ = flate.NewWriter(&b, flate.BestSpeed)
	}
	_, _ = w.Write(text)
	_ = w.Close()
	return b.Bytes()
}

func TestUploadCostsItsSize(t *testing.T) {
	const limit, unclear, maxBody = 10_000_000, 9_000_000, 1 << 20
	text, long := bytes.Repeat([]byte("a"), 900_000), bytes.Repeat([]byte("a"), 3_000_000)
	zipped := encoded("gzip", text)
	for name, c := range map[string]struct {
		body    []byte
		chunked bool
		coding  string
		cost    int
	}{
		"no body":                   {nil, false, "", 1},
		"declared":                  {text, false, "", len(text)},
		"declared, beyond max-body": {long, false, "", len(long)},
		"chunked and small":         {text[:100], true, "", 100},
		"chunked":                   {text, true, "", len(text)},
		"chunked, beyond max-body":  {long, true, "", len(long)},
		"gzip":                      {zipped, false, "gzip", len(text)},
		"gzip and chunked":          {zipped, true, "GZIP", len(text)},
		"deflate":                   {encoded("zlib", text), false, "deflate", len(text)},
		"deflate without a header":  {encoded("flate", text), false, "deflate", len(text)},
		"an archive":                {zipped, false, "", len(zipped)},
		"gzip only by name":         {text, false, "gzip", len(text)},
		"data behind the stream":    {append(encoded("zlib", nil), text...), false, "deflate", len(encoded("zlib", nil)) + len(text)},
		"truncated gzip":            {zipped[:100], false, "gzip", unclear},
		"gzip, beyond max-body":     {encoded("gzip", long), false, "gzip", unclear},
		"gzip twice":                {encoded("gzip", zipped), false, "gzip, gzip", unclear},
		"brotli":                    {text, false, "br", unclear},
	} {
		t.Run(name, func(t *testing.T) {
			p := parsed(t, fmt.Sprintf("{ up: { limits: %d/1h, cost: { expr: request.size, max: %d } } }", limit, unclear))
			limited := With(Config{Checker: newNode(), Policies: func() []*policy.Policy { return []*policy.Policy{p} }, MaxBody: maxBody})
			s := httptest.NewServer(limited(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if got, _ := io.ReadAll(r.Body); r.URL.Path == "/file" && !bytes.Equal(got, c.body) {
					t.Errorf("the handler read %d bytes, want the %d that were sent", len(got), len(c.body))
				}
			})))
			defer s.Close()
			upload(t, s, "/file", c.body, c.chunked, c.coding)
			if _, remaining := upload(t, s, "/empty", nil, false, ""); limit-remaining-1 != c.cost {
				t.Errorf("the upload cost %d, want %d", limit-remaining-1, c.cost)
			}
		})
	}
}

// The first rule of the guide on AI APIs, with a limit that two such prompts would exceed.
func TestParallelPromptsStayWithinTheLimit(t *testing.T) {
	guide := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(manual.Page(t, "docs/guides/ai-tokens.md"))[1]
	p := doortest.Policy(t, strings.ReplaceAll(guide, "1000000/1h", "100000/1h"))
	prompt := []byte(`{"max_tokens":100,"messages":[{"content":"` + strings.Repeat("word ", 40_000) + `"}]}`)
	for _, coding := range []string{"", "gzip"} {
		for _, chunked := range []bool{false, true} {
			body := prompt
			if coding != "" {
				body = encoded(coding, prompt)
			}
			var decided, done sync.WaitGroup
			var tokens atomic.Int64
			decided.Add(20)
			s := httptest.NewServer(New(newNode(), p)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				decided.Done()
				decided.Wait()
				tokens.Add(50_100)
				fmt.Fprint(w, `{"usage":{"prompt_tokens":50000,"completion_tokens":100}}`)
			})))
			for range 20 {
				done.Go(func() {
					if status, _ := upload(t, s, "/v1/chat/completions", body, chunked, coding); status != http.StatusOK {
						decided.Done()
					}
				})
			}
			done.Wait()
			s.Close()
			if got := tokens.Load(); got > 100_000 || (got == 0 && coding == "") {
				t.Errorf("coding %q, chunked %v: the API used %d tokens, want some and at most 100000", coding, chunked, got)
			}
		}
	}
}

// Measuring reads further than the field that a rule relies on. What lies between is still verified.
func TestMeasuringHidesNoContradiction(t *testing.T) {
	rules := "{ login: { key: [email], limits: 5/1h }, up: { limits: 9000000/1h, cost: { expr: request.size } } }"
	s := serve(t, newNode(), rules, func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err != nil {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	for second, want := range map[string]int{"other": http.StatusOK, "email": http.StatusBadRequest} {
		body := fmt.Appendf(nil, "\uFEFF"+`{"email":"a","text":%q,%q:"b"}`, strings.Repeat("x", 200_000), second)
		if status, _ := upload(t, s, "/", body, true, ""); status != want {
			t.Errorf("a body that ends with the field %s got %d, want %d", second, status, want)
		}
	}
}

// Only what can be a gRPC call passes before its size is known.
func TestUploadThatClaimsToBeGRPC(t *testing.T) {
	for _, c := range []struct {
		method       string
		http, status int
	}{{"POST", 1, 429}, {"PUT", 2, 429}, {"POST", 2, 200}} {
		r := httptest.NewRequestWithContext(t.Context(), c.method, "/", io.MultiReader(strings.NewReader(strings.Repeat("x", 2000))))
		r.ProtoMajor = c.http
		r.Header.Set("Content-Type", "application/grpc")
		status := http.StatusTooManyRequests
		api := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { status = http.StatusOK })
		New(newNode(), parsed(t, "{ up: { limits: 1000/1h, cost: { expr: request.size } } }"))(api).ServeHTTP(httptest.NewRecorder(), r)
		if status != c.status {
			t.Errorf("%s over HTTP/%d: %d, want %d", c.method, c.http, status, c.status)
		}
	}
}

func TestAnUploadOfUnknownSizeEndsAtTheLimit(t *testing.T) {
	for _, c := range []struct {
		rule       string
		size, want int64
	}{
		{"limits: 10000/month fixed_window, cost: { expr: request.size }", 50_000, 10_000},
		{"limits: 10000/month fixed_window, cost: { expr: request.size }", 10_000, 10_000},
		{"limits: [3/1h requests, 10000/1d], cost: { expr: request.size }", 50_000, 10_000},
		{"limits: 10000/1d, cost: { expr: request.size, max: 5000 }", 50_000, 50_000},
		{"limits: 10000/1d, cost: { expr: request.size }, shadow: true", 50_000, 50_000},
	} {
		r := httptest.NewRequestWithContext(t.Context(), "POST", "/", iotest.OneByteReader(bytes.NewReader(make([]byte, c.size))))
		r.ProtoMajor = 2
		r.Header.Set("Content-Type", "application/grpc")
		var got int64
		var err error
		api := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got, err = io.Copy(io.Discard, r.Body) })
		New(newNode(), parsed(t, "{ up: { "+c.rule+" } }"))(api).ServeHTTP(httptest.NewRecorder(), r)
		if got != c.want || (err == ErrUploadLimited) != (c.want < c.size) {
			t.Errorf("under { %s }, the handler reads %d of %d bytes with the error %v, want %d", c.rule, got, c.size, err, c.want)
		}
	}
}

func TestBrokenUploadCostsWhatArrived(t *testing.T) {
	const declared, arrived = 60_000_000, 100_000
	reads := func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			w.WriteHeader(http.StatusBadRequest)
		}
	}
	fails := func(_ http.ResponseWriter, r *http.Request) {
		io.CopyN(io.Discard, r.Body, arrived/2)
		panic(http.ErrAbortHandler)
	}
	for name, c := range map[string]struct {
		rule            string
		api             http.HandlerFunc
		hits, estimated uint64
	}{
		"bytes":                 {`cost: { expr: request.size }`, reads, arrived, 0},
		"a formula":             {`cost: { expr: "request.size / 1000 + 5" }`, reads, 105, 0},
		"an absent operand":     {`cost: { expr: "request.size / 1000 + int(request.query.n)", default: 500 }`, reads, 500, 0},
		"a maximum":             {`cost: { expr: request.size, max: 70000 }`, reads, 70_000, 0},
		"cheaper when large":    {`cost: { expr: "request.size > 1000000 ? 3 : 9" }`, reads, 3, 0},
		"no reservation":        {`cost: { expr: request.size }, outcomes: { count: 4xx, reserve: false }`, reads, arrived, 0},
		"a status that is free": {`cost: { expr: request.size }, outcomes: 2xx`, reads, 0, 0},
		"only the estimate":     {`cost: { expr: request.size, answer: { header: X-Stored } }`, reads, arrived, 1},
		"only the final cost":   {`cost: { answer: { expr: request.size } }`, reads, arrived, 0},
		"the API fails":         {`cost: { expr: request.size }`, fails, arrived / 2, 0},
		"the API does not read": {`cost: { expr: request.size }`, func(http.ResponseWriter, *http.Request) {}, declared, 0},
	} {
		p := parsed(t, "{ up: { limits: 100000000/1h, "+c.rule+" } }")
		body := io.MultiReader(bytes.NewReader(make([]byte, arrived)), iotest.ErrReader(io.ErrUnexpectedEOF))
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/", body)
		r.ContentLength = declared
		func() {
			defer func() { _ = recover() }()
			New(newNode(), p)(c.api).ServeHTTP(httptest.NewRecorder(), r)
		}()
		if got := p.RuleStats()[0]; got.Settled != c.hits || got.Estimated != c.estimated || got.Running != 0 {
			t.Errorf("%s: the rule has %+v, want %d hits and %d estimates settled", name, got, c.hits, c.estimated)
		}
	}
}
