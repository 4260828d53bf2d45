package middleware

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-limiter/stint/transport/local"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

func TestApplicationSuppliesAttributes(t *testing.T) {
	policies := doortest.Policies(t, `name: api
client_ip: { trusted_proxies: [192.0.2.1] }
attributes: { user: { application: true }, team: { header: X-Team } }
rules: { all: { key: [user+team, user, team, ip], limits: 1/1h } }
`)
	handler := New(local.New(1e15, 1, 1<<8), policies()...)(http.NotFoundHandler())
	type supplied = []map[string]string
	for _, c := range []struct {
		name     string
		supplied supplied
		isNewKey bool
	}{
		{"a user, with the header's team", supplied{{"user": "ann"}}, true},
		{"the same from two handlers", supplied{{"user": "ann"}, {"team": "red"}}, false},
		{"another user", supplied{{"user": "bob"}}, true},
		{"an empty team hides the header", supplied{{"team": "", "ip": ""}}, true},
		{"the same visitor", supplied{{"team": "", "user": ""}}, false},
		{"another address", supplied{{"team": "", "ip": "203.0.113.9"}}, true},
	} {
		r := httptest.NewRequest(http.MethodGet, "/?user=eve", nil)
		r.Header.Set("X-Team", "red")
		for _, attributes := range c.supplied {
			r = WithAttributes(r, attributes)
		}
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, r)
		if allowed := response.Code == http.StatusNotFound; allowed != c.isNewKey {
			t.Errorf("%s: got the status %d, want allowed = %v", c.name, response.Code, c.isNewKey)
		}
	}
}
