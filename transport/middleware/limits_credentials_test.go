package middleware

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codelimit"
	"github.com/stint-limiter/stint/transport/testing/fake"
)

const liveKey = "sk_live_0123456789"

// isHidden reports whether a limit sends only the hash of its key, which must be want.
func isHidden(t *testing.T, config LimitConfig, r *http.Request, want string) bool {
	t.Helper()
	var got string
	node := newNode()
	checker := fake.Func(func(r *transport.Request) {
		got = string(r.Checks[0].Key[r.Checks[0].Caller:])
		node.Check(r)
	})
	calls, key := 0, config.Key
	config.Name, config.Limits = "api", []string{"5/1m"}
	config.Key = func(r *http.Request) string {
		if calls++; key != nil {
			return key(r)
		}
		return want
	}
	through(LimitWith(checker, config), r)
	hashed := string(codelimit.SecretKey(want))
	if calls != 1 || (got != hashed && got != "key="+want) {
		t.Errorf("after %d calls of Key, the caller is %s, want one call and %s or its hash", calls, got, want)
	}
	return got == hashed
}

// The packages for Python and JavaScript run the same cases.
func TestACredentialInCodeIsHashed(t *testing.T) {
	var cases struct {
		CredentialNames string `json:"credential_names"`
		OtherNames      string `json:"other_names"`
		Credentials     []struct {
			Name, Key, Query string
			Headers          map[string]string
			Hidden           bool
		}
	}
	text, err := os.ReadFile("../client/testdata/callers.json")
	if err != nil || json.Unmarshal(text, &cases) != nil || len(cases.Credentials) == 0 {
		t.Fatalf("cannot read the cases: %v", err)
	}
	for _, c := range cases.Credentials {
		r := httptest.NewRequest("GET", "/?"+c.Query, nil)
		for name, value := range c.Headers {
			r.Header.Set(name, value)
		}
		if got := isHidden(t, LimitConfig{}, r, c.Key); got != c.Hidden {
			t.Errorf("%s is hidden: %v, want %v", c.Name, got, c.Hidden)
		}
	}
	for names, want := range map[string]bool{cases.CredentialNames: true, cases.OtherNames: false} {
		for name := range strings.FieldsSeq(names) {
			r := httptest.NewRequest("GET", "/", nil)
			r.Header.Set(name, liveKey)
			if got := isHidden(t, LimitConfig{}, r, liveKey); got != want {
				t.Errorf("the header %s is hidden: %v, want %v", name, got, want)
			}
		}
	}
}

func TestALongKeyIsNotComparedWithTheRequest(t *testing.T) {
	long := strings.Repeat("k", codelimit.MaxValue+1)
	l := &codeLimiter{Key: func(*http.Request) string { return long }}
	if _, isSecret := l.keyOf(httptest.NewRequest("GET", "/", nil)); !isSecret {
		t.Error("a key that is hashed for its length is no secret, so the request was searched for it")
	}
}

func TestSecretSettlesWhetherAKeyIsHashed(t *testing.T) {
	if !isHidden(t, LimitConfig{Secret: new(true)}, httptest.NewRequest("GET", "/", nil), "42") {
		t.Error("a key is shown although Secret is true")
	}
	if isHidden(t, LimitConfig{Secret: new(false)}, httptest.NewRequest("GET", "/?api_key="+liveKey, nil), liveKey) {
		t.Error("a key is hidden although Secret is false")
	}
}

func TestACheckHasAPlainKeyUnlessSecretIsSet(t *testing.T) {
	for secret, want := range map[*bool]string{nil: "key=" + liveKey, new(true): ""} {
		var got string
		checker := fake.Func(func(r *transport.Request) { r.Decisions, got = make([]transport.Decision, 1), r.Checks[0].PlainKey })
		key := func(*http.Request) string { return liveKey }
		limit := LimitWith(checker, LimitConfig{Name: "api", Limits: []string{"5/1m"}, Key: key, Secret: secret})(http.NotFoundHandler())
		limit.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/?api_key="+liveKey, nil))
		if got != want {
			t.Errorf("the check has the plain key %q, want %q", got, want)
		}
	}
}

func TestAKeyFromJSONLeavesTheBodyToTheHandler(t *testing.T) {
	const body = `{"user":"ann","auth":{"api_key":"` + liveKey + `"}}`
	for key, want := range map[string]bool{liveKey: true, "ann": false} {
		r := httptest.NewRequest("POST", "/", strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		config := LimitConfig{Key: func(r *http.Request) string {
			read, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(read))
			return key
		}}
		if got := isHidden(t, config, r, key); got != want {
			t.Errorf("%s is hidden: %v, want %v", key, got, want)
		}
		if left, _ := io.ReadAll(r.Body); string(left) != body {
			t.Errorf("the handler gets the body %q, want it unchanged", left)
		}
	}
}
