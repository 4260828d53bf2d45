package ticket

import "testing"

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
