package middleware

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/testing/doortest"
)

// loginsUnder returns a function that logs in at an application with one rule, and reports whether that has passed.
func loginsUnder(t *testing.T, rule string) func(peer, tenant, email string, status int) bool {
	limit := New(newNode(), doortest.Policy(t, `name: api
client_ip: { trusted_proxies: [10.0.0.1] }
attributes: { tenant: { header: X-Tenant }, email: { json: email } }
rules: { login: { limits: 5/15m, outcomes: { count: 401, clear: 200 }, `+rule+" } }\n"))
	return func(peer, tenant, email string, status int) bool {
		r := httptest.NewRequest(http.MethodPost, "/login", strings.NewReader(`{"email":"`+email+`"}`))
		r.RemoteAddr = peer + ":4000"
		r.Header.Set("Content-Type", "application/json")
		r.Header.Set("X-Tenant", tenant)
		w := httptest.NewRecorder()
		limit(answerWith(status)).ServeHTTP(w, r)
		return w.Code == status
	}
}

func TestAnUntrustedHeaderGainsNoPasswordGuesses(t *testing.T) {
	const stranger = "203.0.113.9"
	for _, rule := range []string{"key: [tenant+email]", "key: [tenant+email, ip]", "key: [email], when: { tenant: [acme, own] }"} {
		fromOne, fromMany := loginsUnder(t, rule), loginsUnder(t, rule)
		ofOne, guesses := 0, 0
		for i := range 20 {
			if fromOne(stranger, "acme", "victim", 401) {
				ofOne++
			}
			fromOne(stranger, "acme", "mallory", 200)

			peer := fmt.Sprint("203.0.113.", 100+i)
			if fromMany(peer, "acme", "admin", 401) {
				guesses++
			}
			fromMany(peer, "own", "admin", 200) // the same name in the attacker's own tenant
		}
		if ofOne != 5 || guesses != 5 {
			t.Errorf("under { %s }, one address tries %d passwords of an account, and many try %d, want 5 and 5", rule, ofOne, guesses)
		}
	}
}

func TestALoginBehindAGatewayClearsItsOwnCount(t *testing.T) {
	const gateway = "10.0.0.1"
	login := loginsUnder(t, "key: [tenant+email]")
	for range 10 {
		login("203.0.113.9", "acme", "ann", 401)
	}
	for round := range 5 {
		for _, status := range []int{401, 401, 200} {
			if !login(gateway, "acme", "ann", status) {
				t.Fatalf("in round %d of two typos and a login, a request is denied", round)
			}
		}
	}
}

func TestTheTyposOfAnOfficeDoNotAddUp(t *testing.T) {
	for _, rule := range []string{"key: [tenant+email]", "key: [tenant+email, ip]"} {
		login := loginsUnder(t, rule)
		for i := range 8 {
			login("203.0.113.9", "acme", fmt.Sprint("user", i), 401)
			if !login("203.0.113.9", "acme", fmt.Sprint("user", i), 200) {
				t.Errorf("under { %s }, the login of user %d is denied after one typo", rule, i)
			}
		}
	}
}
