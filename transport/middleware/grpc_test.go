package middleware

import (
	"context"
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/proto"
)

func TestGRPCStatusCountsForOutcomes(t *testing.T) {
	inTrailer := func(code string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusOK)
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", code)
		}
	}
	noStatus := func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(http.StatusOK) }
	for name, c := range map[string]struct {
		outcomes         string
		respond          http.HandlerFunc
		canceled, counts bool
	}{
		"UNAUTHENTICATED in the trailers": {outcomes: "401", respond: inTrailer("16"), counts: true},
		"PERMISSION_DENIED in the header": {outcomes: "403", respond: func(w http.ResponseWriter, r *http.Request) { w.Header().Set("Grpc-Status", "7") }, counts: true},
		"OK":                              {outcomes: "401", respond: inTrailer("0")},
		"INTERNAL":                        {outcomes: "{ not: 5xx }", respond: inTrailer("13")},
		"no status":                       {outcomes: "{ not: 5xx }", respond: noStatus},
		"canceled by the client":          {outcomes: "{ not: 5xx }", respond: noStatus, canceled: true, counts: true},
	} {
		t.Run(name, func(t *testing.T) {
			calls := 0
			h := New(newNode(), parsed(t, "{ all: { limits: 1/1h, outcomes: "+c.outcomes+" } }"))(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				calls++
				w.Header().Set("Content-Type", "application/grpc")
				c.respond(w, r)
			}))
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if c.canceled {
				cancel()
			}
			for range 2 {
				h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil))
			}
			if counted := calls == 1; counted != c.counts {
				t.Errorf("the first call counted under outcomes %s: %v, want %v", c.outcomes, counted, c.counts)
			}
		})
	}
}

func TestEachProtocolGetsItsOwnDenial(t *testing.T) {
	for denied, message := range map[string]string{
		"{ status: 429 }": "rate limit exceeded",
		"{ status: 200, headers: { grpc-status: 8, grpc-message: slow down } }": "slow down",
	} {
		inSite(t, message, func(s *site) {
			s.enforce("all: { limits: 1/1m, denied: " + denied + " }")
			s.get("/")
			rest := s.get("/")
			if rest.Code != 429 || !strings.Contains(rest.Body.String(), `"status":429`) || rest.Header().Get("Grpc-Status") != "" || rest.Header().Get("Content-Type") != "application/problem+json" {
				s.t.Errorf("a REST caller got %d %v %q, want 429 with the default body", rest.Code, rest.Header(), rest.Body)
			}
			for _, kind := range []string{"application/grpc", "application/grpc-web"} {
				w := s.get("/", "Content-Type", kind+"+proto")
				h := w.Header()
				got := []string{h.Get("Content-Type"), h.Get("Grpc-Status"), h.Get("Grpc-Message"), h.Get("Grpc-Retry-Pushback-Ms")}
				if want := kind + ",8," + message + ",60000"; w.Code != 200 || w.Body.Len() > 0 || strings.Join(got, ",") != want {
					s.t.Errorf("a caller with %s got %d %q %q, want 200 with %s", kind, w.Code, got, w.Body, want)
				}
				if wait := retryDelay(s.t, h.Get("Grpc-Status-Details-Bin")); wait != time.Minute {
					s.t.Errorf("RetryInfo has %v, want 1m", wait)
				}
			}
		})
	}
	inSite(t, "never", func(s *site) {
		s.enforce("all: { limits: blocked }")
		h := s.get("/", "Content-Type", "application/grpc").Header()
		if h.Get("Grpc-Status") != "8" || h.Get("Grpc-Retry-Pushback-Ms") != "-1" || h.Get("Grpc-Status-Details-Bin") != "" {
			s.t.Errorf("a call that can never pass got %v, want status 8 and a pushback of -1", h)
		}
	})
	inSite(t, "fail closed", func(s *site) {
		s.enforce("all: { limits: 1/1m, failure_mode: deny }")
		s.node.SetDown(true)
		if w := s.get("/", "Content-Type", "application/grpc"); w.Code != 200 || w.Header().Get("Grpc-Status") != "14" {
			s.t.Errorf("a call that no node decides got %d %v, want 200 with status 14", w.Code, w.Header())
		}
	})
}

func retryDelay(t *testing.T, details string) time.Duration {
	t.Helper()
	var decoded status.Status
	var info errdetails.RetryInfo
	raw, err := base64.RawStdEncoding.DecodeString(details)
	if err != nil || proto.Unmarshal(raw, &decoded) != nil || len(decoded.Details) != 1 || decoded.Details[0].UnmarshalTo(&info) != nil {
		t.Fatalf("grpc-status-details-bin is %q, want a status with one RetryInfo", details)
	}
	return info.RetryDelay.AsDuration()
}
