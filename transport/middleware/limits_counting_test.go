package middleware

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// statusesOf sends requests such as "?status=401", whose handler responds with that status or else writes nothing.
func statusesOf(limit func(http.Handler) http.Handler, queries string) (statuses []int) {
	handler := limit(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status, err := strconv.Atoi(r.FormValue("status")); err == nil {
			w.WriteHeader(http.StatusProcessing)
			w.WriteHeader(status)
		}
	}))
	for query := range strings.FieldsSeq(queries) {
		w := &finalStatus{ResponseRecorder: httptest.NewRecorder()}
		handler.ServeHTTP(w, httptest.NewRequest("POST", "/"+query, nil))
		statuses = append(statuses, w.Code)
	}
	return statuses
}

// finalStatus skips interim responses, as a server does.
type finalStatus struct{ *httptest.ResponseRecorder }

func (w *finalStatus) WriteHeader(status int) {
	if status >= http.StatusOK {
		w.ResponseRecorder.WriteHeader(status)
	}
}

func TestOptionsOfALimitInCode(t *testing.T) {
	isFailure := func(status int) bool { return status == http.StatusUnauthorized }
	isSuccess := func(status int) bool { return status == http.StatusOK }
	cost := func(r *http.Request) int {
		n, _ := strconv.Atoi(r.FormValue("cost"))
		return n
	}
	plan := func(r *http.Request) []string { return r.URL.Query()["plan"] }
	for name, c := range map[string]struct {
		config  LimitConfig
		queries string
		want    []int
	}{
		"only failures count":    {LimitConfig{CountIf: isFailure}, "? ? ?status=401 ? ?status=401 ?", []int{200, 200, 401, 200, 401, 429}},
		"a success resets":       {LimitConfig{ResetIf: isSuccess}, "?status=401 ? ?status=401 ?status=401 ?", []int{401, 200, 401, 401, 429}},
		"a refund has the cost":  {LimitConfig{CountIf: isFailure, Cost: cost}, "?cost=2 ?cost=2&status=401 ?", []int{200, 401, 429}},
		"a cost is at least 1":   {LimitConfig{Cost: cost}, "?cost=3 ?cost=-5 ?cost=0 ?cost=-5", []int{429, 200, 200, 429}},
		"a plan has its limits":  {LimitConfig{LimitsFor: plan}, "? ? ? ?plan=3/1h ?plan=3/1h", []int{200, 200, 429, 200, 429}},
		"a silent OnDenied":      {LimitConfig{OnDenied: func(http.ResponseWriter, *http.Request, Denial) {}}, "? ? ?", []int{200, 200, 429}},
		"a bad plan spends none": {LimitConfig{LimitsFor: plan}, "?plan=3/day ? ? ?", []int{500, 200, 200, 429}},
	} {
		t.Run(name, func(t *testing.T) {
			captureWarnings(t)
			c.config.Name, c.config.Limits = "login", []string{"2/1h"}
			if got := statusesOf(LimitWith(newNode(), c.config), c.queries); !slices.Equal(got, c.want) {
				t.Errorf("%s got %v, want %v", c.queries, got, c.want)
			}
		})
	}
}

func TestARequestIsRefundedBeforeItsResponseStarts(t *testing.T) {
	limit := LimitWith(newNode(), LimitConfig{Name: "login", Limits: []string{"1/1h"}, CountIf: func(int) bool { return false }})
	var got []int
	limit(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		got = statusesOf(limit, "?")
		w.(http.Flusher).Flush()
		got = append(got, statusesOf(limit, "?")...)
	})).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil))
	if want := []int{429, 200}; !slices.Equal(got, want) {
		t.Errorf("requests before and after the start of a response got %v, want %v", got, want)
	}
}

func TestAClientThatLeavesResetsNothing(t *testing.T) {
	isSuccess := func(status int) bool { return status == http.StatusOK }
	limit := LimitWith(newNode(), LimitConfig{
		Name: "login", Limits: []string{"1/1h"}, ResetIf: isSuccess, CountIf: func(status int) bool { return !isSuccess(status) },
	})
	ctx, leave := context.WithCancel(t.Context())
	handler := limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { leave() }))
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "POST", "/", nil))
	if got := statusesOf(limit, "?"); got[0] != http.StatusTooManyRequests {
		t.Errorf("the next request got %d, want 429", got[0])
	}
}

func TestAPanicIsRefundedOnlyByAQuotaOfSuccesses(t *testing.T) {
	for name, c := range map[string]struct {
		config LimitConfig
		want   []int
	}{
		"a quota of successes": {LimitConfig{CountIf: func(status int) bool { return status < 500 }}, []int{200, 429}},
		"a limit on failures":  {LimitConfig{CountIf: func(status int) bool { return status == 401 }}, []int{429, 429}},
		"a limit on crashes":   {LimitConfig{CountIf: func(status int) bool { return status != 404 }}, []int{429, 429}},
		"a reset":              {LimitConfig{ResetIf: func(status int) bool { return status != 401 }}, []int{429, 429}},
	} {
		c.config.Name, c.config.Limits = "api", []string{"1/1h"}
		limit := LimitWith(newNode(), c.config)
		func() {
			defer func() {
				if cause := recover(); cause != "bug" {
					t.Errorf("the server gets the panic %v, want the handler's", cause)
				}
			}()
			handler := limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("bug") }))
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil))
		}()
		if got := statusesOf(limit, "? ?"); !slices.Equal(got, c.want) {
			t.Errorf("under %s, the requests after a panic got %v, want %v", name, got, c.want)
		}
	}
}

func TestResetCaller(t *testing.T) {
	const secret = "sk_live_0123456789"
	node, limits := newNode(), []string{"1/1h"}
	limit := LimitBy(node, "login", func(r *http.Request) string { return r.FormValue("user") + r.FormValue("api_key") }, limits...)
	for caller, query := range map[string]string{"ann": "?user=ann", secret: "?api_key=" + secret, "192.0.2.1": "?"} {
		statusesOf(limit, query+" ?user=bob")
		if err := ResetCaller(node, "login", limits, caller); err != nil {
			t.Fatal(err)
		}
		if got, want := statusesOf(limit, query+" ?user=bob "+query), []int{200, 429, 429}; !slices.Equal(got, want) {
			t.Errorf("after a reset of %s, it, another caller and it again got %v, want %v", caller, got, want)
		}
	}
	if err := ResetCaller(node, "login", limits, ""); err == nil {
		t.Error("ResetCaller without a caller succeeded, want an error")
	}
}
