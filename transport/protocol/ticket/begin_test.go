package ticket

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/local"
	"github.com/stint-limiter/stint/transport/protocol/wire"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

const browserRequest = `{"method":"GET","path":"/items?page=2","peer":"203.0.113.9","size":0,"headers":{"host":"api.example.com",` +
	`"user-agent":"Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0","accept":"application/json",` +
	`"accept-language":"en-US,en;q=0.5","accept-encoding":"gzip, br","referer":"https://example.com/","connection":"keep-alive",` +
	`"x-user-id":"%d"}}`

func TestHeadersInEveryForm(t *testing.T) {
	b, problem := parseBatch([]byte(`{"requests":[{"Method":"GET","path":"/","headers":`+
		`{"a":"1","b":["2",{"latin1":"\u00ff"}],"A":"3","none":[],"\u0063":"\ud800"}},{"method":"GET","path":"/","headers":null}]}`),
		"requests", (*Request).validate)
	if problem != nil {
		t.Fatal(problem.Detail)
	}
	got := []Headers{b.items[0].Headers, b.items[1].Headers}
	if want := []Headers{{"A": {"1", "3"}, "B": {"2", "\xff"}, "C": {"\uFFFD"}}, {}}; !reflect.DeepEqual(got, want) {
		t.Errorf("the headers are %q, want %q", got, want)
	}
}

func TestWarningsFollowAReload(t *testing.T) {
	d := New(Config{Config: door.Config{Checker: doortest.New()}})
	for _, version := range []struct {
		rule string
		want int
	}{{"", 0}, {", per: message", 1}, {"", 0}} {
		p := doortest.Policy(t, "name: api\nrules: { a: { key: [ip], limits: 5/1m"+version.rule+" } }")
		for range 2 {
			if got := d.warningsOf(p); len(got) != version.want {
				t.Errorf("with %q, the warnings are %q, want %d", version.rule, got, version.want)
			}
		}
	}
}

// BenchmarkBegin measures calls as middleware sends them, without the network.
func BenchmarkBegin(b *testing.B) {
	for _, size := range []int{1, 16} {
		b.Run(fmt.Sprint("requests=", size), func(b *testing.B) {
			policies := doortest.Policies(b, `name: api
attributes: { user: { header: X-User-Id } }
rules: { all: { key: [user], limits: 1000000000/1h } }`)
			d := New(Config{Name: "a", Config: door.Config{Checker: local.New(0, 1, 1<<12), Policies: policies}})
			var requests []string
			for user := range size {
				requests = append(requests, fmt.Sprintf(browserRequest, user))
			}
			var ctx fasthttp.RequestCtx
			ctx.Request.Header.SetMethod(fasthttp.MethodPost)
			ctx.Request.Header.Set(wire.HoldersHeader, "true")
			ctx.Request.SetBodyString(`{"requests":[` + strings.Join(requests, ",") + `],"timeout_ms":900}`)
			b.ReportAllocs()
			for call := 0; b.Loop(); call++ {
				ctx.Response.ResetBody()
				ctx.Request.Header.Set(wire.CallHeader, strconv.Itoa(call))
				d.handleBegin(&ctx)
			}
			if !strings.HasPrefix(string(ctx.Response.Body()), `{"verdicts":[{"allowed":true`) {
				b.Errorf("the response is %s, want that the request is allowed", ctx.Response.Body())
			}
		})
	}
}
