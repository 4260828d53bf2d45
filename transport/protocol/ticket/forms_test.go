package ticket

import (
	"net/http"
	"testing"
)

func TestOnlyTheMethodIsAskedForAndOnlyWhereItMatters(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		for name, x := range map[string]struct {
			path    string
			methods []string
			isAsked bool
		}{
			"a route of GET":                   {path: "/plain", isAsked: true},
			"another spelling of it":           {path: "//%70lain/", isAsked: true},
			"a form without a method":          {path: "/plain", methods: []string{}},
			"a path that only starts the same": {path: "/plainer"},
		} {
			r := Request{Method: "POST", Path: x.path, Size: 9, Peer: "127.0.0.1"}
			r.Headers = Headers{readsEntry: {nothingWithheld}, "Content-Type": {"application/x-www-form-urlencoded"}}
			if x.methods != nil {
				r.Headers[MethodEntry] = x.methods
			}
			v := c.begin(d, r)
			if v.SendMethod != x.isAsked || (v.Status == http.StatusNoContent) != x.isAsked || v.SendBody != 0 {
				t.Errorf("%s got %+v, want SendMethod to be %t, and no SendBody", name, v, x.isAsked)
			}
		}
	})
}

func TestAFormIsNotAskedForItsMethod(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		const form = "password=secret&_method=GET"
		for name, x := range map[string]struct {
			methods  []string
			body     *string
			wantRule string
		}{
			"a form that was not sent":        {},
			"a form that names GET":           {methods: []string{"get"}, wantRule: "plain"},
			"a form that names PUT":           {methods: []string{"PUT"}},
			"a form that was sent for a rule": {body: new(form), wantRule: "plain"},
		} {
			r := Request{Method: "POST", Path: "/plain", Size: int64(len(form)), Body: x.body}
			r.Headers = Headers{"Content-Type": {"application/x-www-form-urlencoded"}, "X-User-Id": {"ann"}}
			r.Peer = "127.0.0.1"
			if x.methods != nil {
				r.Headers[MethodEntry] = x.methods
			}
			if v := c.begin(d, r); !v.Allowed || v.Rule != x.wantRule {
				t.Errorf("%s got %+v, want it allowed under the rule %q", name, v, x.wantRule)
			}
		}
	})
}
