package accesslog

import (
	"strings"
	"testing"
)

const (
	at      = `[20/Dec/2026:10:00:05 +0000]`
	getItem = at + ` "GET /a HTTP/1.1" 200 5`
	gotItem = "12-20T10:00:05 203.0.113.9 GET /a 200"
)

// The lines have the shapes in the products' documents or source.
func TestDefaultsOfProducts(t *testing.T) {
	for _, c := range []struct{ product, line, want string }{
		{"ingress-nginx", `203.0.113.9 - - ` + getItem + ` "-" "curl" 78 0.002 [shop-web-80] [] 10.1.0.4:80 5 0.002 200 5e1f`, gotItem},
		{"older ingress-nginx", `203.0.113.9 - [203.0.113.9] - - ` + getItem + ` "-" "curl" 78 0.002 [shop-web-80]`, gotItem},
		{"Kong", `203.0.113.9 - - ` + getItem + ` "-" "curl" kong_request_id: "5e1f"`, gotItem},
		{"Kong's plugins", `{"started_at":1797760805000,"client_ip":"203.0.113.9","response":{"status":200,"size":5},` +
			`"request":{"uri":"/a","url":"http://x.test:80/a","method":"GET","headers":{"host":"x.test"}}}`, gotItem + " host=x.test"},
		{"APISIX", `203.0.113.9 - - ` + at + ` x.test:9080 "GET /a HTTP/1.1" 200 5 0.002 "-" "curl" 10.1.0.4:80 200 0.002 "http://x.test"`,
			gotItem + " host=x.test:9080"},
		{"lighttpd", `203.0.113.9 x.test - ` + getItem + ` "-" "curl"`, gotItem + " host=x.test"},
		{"Varnish", `203.0.113.9 - - ` + at + ` "GET http://x.test/a HTTP/1.1" 200 5 "-" "curl"`, "12-20T10:00:05 203.0.113.9 GET http://x.test/a 200"},
		{"Caddy's console", "2026/12/20 10:00:05.000\t\x1b[34mINFO\x1b[0m\thttp.log.access.log0\thandled request\t" +
			`{"request": {"remote_ip": "203.0.113.9", "method": "GET", "host": "x.test", "uri": "/a"}, "status": 200}`, gotItem + " host=x.test"},
		{"HAProxy's clf", `203.0.113.9 - - ` + getItem + ` "" "" 59306 415 "web" "app" "n1" 0 0 0 1 1 ---- 1 1 0 0 0 0 0 "" ""`, gotItem},
		{"HAProxy on IPv6", `::ffff:203.0.113.9:33317 [20/Dec/2026:10:00:05.000] web app/n1 0/0/0/1/1 200 5 - - ---- "GET /a HTTP/1.1"`, gotItem},
		{"HAProxy without httplog", `Connect from 203.0.113.9:60054 to 10.0.0.1:80 (web/HTTP)`, "log:1: " + errHAProxyConnection.Error()},
		{"Envoy Gateway", `{":authority":"x.test","downstream_remote_address":"203.0.113.9:55222","method":"GET","response_code":200,` +
			`"route_name":null,"start_time":"2026-12-20T10:00:05.000Z","x-envoy-origin-path":"/a"}`, gotItem + " host=x.test"},
		{"CloudFront's JSON", `{"date":"2026-12-20","time":"10:00:05","c-ip":"203.0.113.9","cs-method":"GET","cs(Host)":"d1.cloudfront.net",` +
			`"cs-uri-stem":"/a","sc-status":"200","cs-uri-query":"-","x-host-header":"x.test","cs(X-User-Id)":"a%20b","x-forwarded-for":"-"}`,
			gotItem + " host=x.test X-User-Id=[a b]"},
		{"AWS's HTTP API", `{"ip":"203.0.113.9","requestTime":"20/Dec/2026:10:00:05 +0000","httpMethod":"GET","routeKey":"ANY /a","status":"200"}`, gotItem},
		{"AWS's HTTP API as CLF", `203.0.113.9 - - ` + at + ` "GET GET /a HTTP/1.1" 200 5 c6af`, gotItem},
		{"AWS's default route", `203.0.113.9 - - ` + at + ` "GET $default HTTP/1.1" 200 5 c6af`, "log:1: " + errDefaultRoute.Error()},
		{"Application Gateway", `{"timeStamp":"2026-12-20T10:00:05+00:00","properties":{"clientIP":"203.0.113.9","httpMethod":"GET",` +
			`"originalRequestUriWithArgs":"\/a","requestUri":"\/b","requestQuery":"","httpStatus":200}}`, gotItem},
		{"API Management", `{"time":"2026-12-20T10:00:05Z","callerIpAddress":"203.0.113.9","properties":{"method":"GET","url":"/a","responseCode":200}}`, gotItem},
		{"Azure's records", `{"records":[{"time":"2026-12-20T10:00:05Z"}]}`, "log:1: " + errRecords.Error()},
		{"a list", `[{"time":"2026-12-20T10:00:05Z"}]`, "log:1: " + errJSON.Error()},
		{"a list with a space", `[ {"time":"2026-12-20T10:00:05Z"} ]`, "log:1: " + errJSON.Error()},
		{"the middle of an indented list", `    "time": "2026-12-20T10:00:05Z",`, "log:1: " + errJSON.Error()},
		{"the end of an indented list", `  },`, "log:1: " + errJSON.Error()},
		{"Nginx Proxy Manager", at + ` - 502, 200 200 - GET https x.test "/a" [Client 203.0.113.9] [Length 5] [Gzip -] [Sent-to 10.0.0.5] "curl" "-"`,
			gotItem + " host=x.test"},
		{"Nginx Proxy Manager's standard", at + ` 200 - GET http x.test "/a" [Client 203.0.113.9] [Length 5] [Gzip -] "curl" "-"`, gotItem + " host=x.test"},
		{"CloudFront without its header", "2026-12-20\t10:00:05\tFRA56-P1\t5\t203.0.113.9\tGET\td1.cloudfront.net\t/a\t200\t-\tcurl\t-\t-\tHit",
			"log:1: " + errNoFields.Error()},
		{"kubectl with prefix and time", `[pod/web-1/nginx] 2026-12-20T10:00:05.1Z 203.0.113.9 - - ` + getItem, gotItem},
		{"CloudWatch", `2026-12-20T10:00:05.1Z { "ip": "203.0.113.9", "time": "2026-12-20T10:00:05Z", "method": "GET", "path": "/a", "status": 200 }`, gotItem},
	} {
		if got := read(t, c.line, ""); got != c.want {
			t.Errorf("%s:\n%s, want\n%s", c.product, got, c.want)
		}
	}
}

func TestForwardedForInPlaceOfTheClient(t *testing.T) {
	const want = "12-20T10:00:05 10.0.0.1 GET /a 200 X-Forwarded-For=[203.0.113.7, 198.51.100.2]"
	for _, c := range []struct{ format, line string }{
		{"", `203.0.113.7, 198.51.100.2, 10.0.0.1 - - ` + getItem},
		{"", `203.0.113.7, 198.51.100.2,10.0.0.1 - mary ann ` + getItem},
		{"", `"203.0.113.7, 198.51.100.2, 10.0.0.1" - - ` + getItem},
		{"", `203.0.113.7, 198.51.100.2 10.0.0.1 - - ` + getItem},
		{"", `{"StartUTC":"2026-12-20T10:00:05Z","ClientHost":"203.0.113.7, 198.51.100.2, 10.0.0.1","RequestMethod":"GET","RequestPath":"/a","status":200}`},
		{`%{X-Forwarded-For}i %l %u %t "%r" %>s %b`, `203.0.113.7, 198.51.100.2, 10.0.0.1 - - ` + getItem},
		{`%h %l %u %t "%r" %>s %b`, `203.0.113.7, 198.51.100.2, 10.0.0.1 - - ` + getItem},
		{`$proxy_add_x_forwarded_for - - [$time_local] "$request" $status $size`, `203.0.113.7, 198.51.100.2, 10.0.0.1 - - ` + getItem},
	} {
		if got := read(t, c.line, c.format); got != want {
			t.Errorf("%s\n%s, want\n%s", c.line, got, want)
		}
	}
	for line, want := range map[string]string{
		`203.0.113.7, 10.0.0.1 - - `:        "X-Forwarded-For=[203.0.113.7]",
		`203.0.113.7 10.0.0.1 - - `:         "X-Forwarded-For=[203.0.113.7]",
		`x.test 203.0.113.7, 10.0.0.1 - - `: "host=x.test X-Forwarded-For=[203.0.113.7]",
	} {
		if got := read(t, line+getItem, ""); got != "12-20T10:00:05 10.0.0.1 GET /a 200 "+want {
			t.Errorf("%s gives %s, want %s", line, got, want)
		}
	}
}

func TestSizesOfRequests(t *testing.T) {
	for _, line := range []string{
		`[2026-12-20T10:00:05.310Z] "POST /a HTTP/2" 204 - 154 512 226 100 "10.0.35.28" "app" "cc21d9b0" "items" "10.0.2.1:80"`,
		`h2 2026-12-20T10:00:05.1Z app/my/50dc 2001:db8::1:2817 10.0.0.1:80 0.0 0.0 0.0 200 200 154 512 "GET https://x.test:443/a HTTP/2.0" "curl"`,
		`{"StartUTC":"2026-12-20T10:00:05Z","RequestMethod":"GET","RequestPath":"/x","RequestContentSize":154}`,
		`203.0.113.7 - - [20/Dec/2026:09:00:22 +0100] "POST /a HTTP/1.1" 200 55 "-" "curl" 154 0.002 [default-a-80] [] 10.1.0.5:80 55 0.002 200 abc`,
		`{"request":{"uri":"/a","method":"POST","size":154},"client_ip":"203.0.113.7","started_at":1797757222000}`,
		`{"time":"2026-12-20T09:00:22Z","properties":{"httpMethod":"POST","requestUri":"https://x.test/a","requestBytes":"154"}}`,
	} {
		r, err := Open("log", strings.NewReader(line), Form{})
		if err != nil {
			t.Fatal(err)
		}
		if e, err := r.Next(); err != nil || e.Received != 154 {
			t.Errorf("%s: Next() = %+v, %v; want 154 bytes received", line, e, err)
		}
	}
}
