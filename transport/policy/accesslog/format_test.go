package accesslog

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
)

// read returns the entries of a log, one per line, and the errors of unparsable lines.
func read(t testing.TB, text, format string) string {
	t.Helper()
	l, err := Open("log", strings.NewReader(text), Form{Format: format})
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for {
		e, err := l.Next()
		if errors.Is(err, io.EOF) {
			return strings.Join(out, "\n")
		}
		if u := (*Unread)(nil); errors.As(err, &u) {
			out = append(out, u.Error())
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, show(e))
	}
}

func show(e *Entry) string {
	s := fmt.Sprint(e.Time.UTC().Format("01-02T15:04:05.999"), " ", e.Client, " ", e.Method, " ", e.URI, " ", e.Status)
	if e.Host != "" {
		s += " host=" + e.Host
	}
	for _, name := range []string{"X-Forwarded-For", "X-User-Id"} {
		if v := e.Header(name); v != nil {
			s += fmt.Sprint(" ", name, "=", v)
		}
	}
	return s
}

// Each case is one line as a server writes it, with default or common settings.
func TestFormats(t *testing.T) {
	for _, c := range []struct{ server, line, want string }{
		{"Apache common", `203.0.113.9 - - [20/Dec/2026:10:00:05 +0100] "GET /items?id=7 HTTP/1.1" 200 512`, "12-20T09:00:05 203.0.113.9 GET /items?id=7 200"},
		{"nginx combined", `203.0.113.9 - mary [20/Dec/2026:10:00:05 +0000] "GET / HTTP/2.0" 304 0 "https://example.com/" "curl/8"`, "12-20T10:00:05 203.0.113.9 GET / 304"},
		{"nginx main", `10.0.0.2 - - [20/Dec/2026:10:00:05 +0000] "GET / HTTP/1.1" 200 0 "-" "a \x22b\x22" "198.51.100.7, 10.0.0.1" 0.003`, "12-20T10:00:05 10.0.0.2 GET / 200 X-Forwarded-For=[198.51.100.7, 10.0.0.1]"},
		{"nginx with the upstream's address", `10.0.0.2 - - [20/Dec/2026:10:00:05 +0000] "GET / HTTP/1.1" 200 0 "-" "-" "10.0.0.9:80"`, "12-20T10:00:05 10.0.0.2 GET / 200"},
		{"Apache with a virtual host", `www.example.com:443 2001:db8::1 - a b [20/Dec/2026:10:00:05 +0000] "POST /a\"b HTTP/1.1" 200 512`, `12-20T10:00:05 2001:db8::1 POST /a"b 200 host=www.example.com:443`},
		{"a virtual host that is an address", `192.0.2.1 203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] "GET / HTTP/1.1" 200 512`, "12-20T10:00:05 203.0.113.9 GET / 200 host=192.0.2.1"},
		{"nginx on a Unix socket", `unix: - - [20/Dec/2026:10:00:05 +0000] "GET / HTTP/1.1" 200 512`, "12-20T10:00:05 invalid IP GET / 200"},
		{"syslog", `<190>Dec 20 10:00:05 web1 nginx: 203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] "GET / HTTP/1.1" 200 512`, "12-20T10:00:05 203.0.113.9 GET / 200"},
		{"Kubernetes", `2026-12-20T10:00:05.123456789Z stdout F 203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] "GET / HTTP/1.1" 200 512`, "12-20T10:00:05 203.0.113.9 GET / 200"},
		{"Docker", `{"log":"203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] \"GET / HTTP/1.1\" 200 512\n","stream":"stdout","time":"2026-12-20T10:00:06.1Z"}`, "12-20T10:00:05 203.0.113.9 GET / 200"},
		{"Docker Compose", `web-1  | {"time":"2026-12-20T10:00:05Z","method":"GET","path":"/x","ip":"203.0.113.9"}`, "12-20T10:00:05 203.0.113.9 GET /x 0"},
		{"Traefik", `203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] "GET /x HTTP/1.1" 200 19 "-" "-" 12 "web@docker" "http://172.18.0.3:80" 1ms`, "12-20T10:00:05 203.0.113.9 GET /x 200"},
		{"Envoy", `[2026-12-20T10:00:05.310Z] "POST /v1/items HTTP/2" 204 - 154 0 226 100 "198.51.100.7,10.0.35.28" "app" "cc21d9b0" "items" "tcp://10.0.2.1:80"`, "12-20T10:00:05.31 10.0.35.28 POST /v1/items 204 host=items X-Forwarded-For=[198.51.100.7]"},
		{"Istio", `[2026-12-20T10:00:05.310Z] "GET /status HTTP/1.1" 418 - via_upstream - "-" 0 135 4 4 "-" "curl" "84961386" "web:8000" "10.44.1.27:80" inbound|8000|| 127.0.0.1:37854 10.44.1.27:80 10.44.1.23:37652 outbound_.8000 default`, "12-20T10:00:05.31 10.44.1.23 GET /status 418 host=web:8000"},
		{"HAProxy", `203.0.113.9:33317 [20/Dec/2026:10:00:05.655] web app/n1 10/0/30/69/109 200 2750 - - ---- 1/1/1/1/0 0/0 {x.org} {} "GET /index.html HTTP/1.1"`, "12-20T10:00:05.655 203.0.113.9 GET /index.html 200"},
		{"AWS", `h2 2026-12-20T10:00:05.186641Z app/my/50dc 203.0.113.9:2817 10.0.0.1:80 0.000 0.001 0.000 200 200 34 366 "GET https://www.example.com:443/a?b HTTP/2.0" "curl" C TLSv1.2 arn "Root=1" "www.example.com" "arn" 1 2026-12-20T10:00:05.1Z "forward" "-" "-" "-" "-" "-" "-"`, "12-20T10:00:05.186 203.0.113.9 GET https://www.example.com:443/a?b 200"},
		{"Caddy", `{"level":"info","ts":1797760805.25,"logger":"http.log.access","msg":"handled request","request":{"remote_ip":"203.0.113.9","remote_port":"44781","client_ip":"203.0.113.9","method":"GET","host":"example.com","uri":"/a?b=1","headers":{"X-User-Id":["42"],"Authorization":["REDACTED"]}},"duration":0.0004,"status":200}`, "12-20T10:00:05.25 203.0.113.9 GET /a?b=1 200 host=example.com X-User-Id=[42]"},
		{"Traefik's JSON", `{"ClientAddr":"203.0.113.9:63251","ClientHost":"203.0.113.9","DownstreamStatus":207,"RequestHost":"example.com","RequestMethod":"GET","RequestPath":"/x","StartUTC":"2026-12-20T10:00:05.96Z","request_X-User-Id":"42","time":"2026-12-20T11:00:06+01:00"}`, "12-20T10:00:05.96 203.0.113.9 GET /x 207 host=example.com X-User-Id=[42]"},
		{"Envoy's JSON", `{"start_time":"2026-12-20T10:00:05.310Z","method":"GET","path":"/x","response_code":200,"authority":"example.com","x_forwarded_for":"198.51.100.7","upstream_host":"10.0.2.1:80"}`, "12-20T10:00:05.31 198.51.100.7 GET /x 200 host=example.com"},
		{"nginx with a format of JSON", `{"time_local":"20/Dec/2026:10:00:05 +0000","remote_addr":"203.0.113.9","request":"GET /x?y HTTP/1.1","status":"200","http_x_user_id":"42"}`, "12-20T10:00:05 203.0.113.9 GET /x?y 200 X-User-Id=[42]"},
		{"AWS over IPv6", `h2 2026-12-20T10:00:05.186641Z app/my/50dc [2001:db8::9]:2817 [2001:db8::1]:80 0.000 0.001 0.000 200 200 34 366 "GET https://x.test:443/a HTTP/2.0" "curl"`,
			"12-20T10:00:05.186 2001:db8::9 GET https://x.test:443/a 200"},
		{"AWS, classic", `2026-12-20T10:00:05.945958Z my-balancer 203.0.113.9:2817 10.0.0.1:80 0.000086 0.001048 0.001337 200 200 0 57 "GET https://www.example.com:443/a HTTP/1.1" "curl" TLS_AES TLSv1.2`, "12-20T10:00:05.945 203.0.113.9 GET https://www.example.com:443/a 200"},
		{"AWS's gateway", `{"requestId":"c6af9ac6","ip":"203.0.113.9","user":"-","requestTime":"20/Dec/2026:10:00:05 +0000","httpMethod":"GET","resourcePath":"/a","status":"200"}`, "12-20T10:00:05 203.0.113.9 GET /a 200"},
		{"Azure", `{"time":"2026-12-20T10:00:05Z","properties":{"clientIP":"203.0.113.9","httpMethod":"GET","requestUri":"/a","requestQuery":"x=1","httpStatus":200,"host":"example.com"}}`, "12-20T10:00:05 203.0.113.9 GET /a?x=1 200 host=example.com"},
		{"pino", `{"level":30,"time":1797760805409,"hostname":"h","req":{"method":"GET","url":"/a?x=1","headers":{"host":"example.com","x-user-id":"42"},"remoteAddress":"10.0.0.5"},"res":{"statusCode":200}}`, "12-20T10:00:05.409 10.0.0.5 GET /a?x=1 200 host=example.com X-User-Id=[42]"},
		{"an application", `{"@timestamp":"2026-12-20 10:00:05,5","method":"GET"}`, "log:1: " + errNamedPath.Error()},
		{"an application with a number", `{"time":1797760805250,"method":"GET","path":"/x","query":"y=1","ip":"203.0.113.9","headers":{"x-user-id":"42"}}`, "12-20T10:00:05.25 203.0.113.9 GET /x?y=1 0 X-User-Id=[42]"},
		{"names with dots", `{"@timestamp":"2026-12-20T10:00:05Z","http.request.method":"GET","url":{"path":"/x"},"source":{"ip":"203.0.113.9"},"http":{"response":{"status_code":200}}}`, "12-20T10:00:05 203.0.113.9 GET /x 200"},
	} {
		if got := read(t, c.line, ""); got != c.want {
			t.Errorf("%s:\n%s, want\n%s", c.server, got, c.want)
		}
	}
}

// A W3C log declares its fields, and may redeclare them later.
func TestW3C(t *testing.T) {
	log := `#Version: 1.0
#Fields: date time s-ip cs-method cs-uri-stem cs-uri-query c-ip cs(User-Agent) cs(X-User-Id) cs-host sc-status
2026-12-20 10:00:05 192.0.2.20 GET /items q=a 203.0.113.9 Mozilla/5.0+(X11) 42 example.com 200
2026-12-20 10:00:06 192.0.2.20 GET /items
#Fields: date time c-ip cs-method cs(Host) cs-uri-stem sc-status cs(X-User-Id) x-host-header
2026-12-20	10:00:07	203.0.113.9	GET	d1.cloudfront.net	/a%20b	200	a%2520b	example.com`
	want := "12-20T10:00:05 203.0.113.9 GET /items?q=a 200 host=example.com X-User-Id=[42]\nlog:4: " + errFields.Error() +
		"\n12-20T10:00:07 203.0.113.9 GET /a%20b 200 host=example.com X-User-Id=[a b]"
	if got := read(t, log, ""); got != want {
		t.Errorf("%s, want\n%s", got, want)
	}
}

// Users can map nonstandard field names.
func TestNamedFields(t *testing.T) {
	l, err := Open("log", strings.NewReader(`{"when":"2026-12-20T10:00:05Z","what":"GET","where":{"to":"/x"},"ip":"203.0.113.9","how":404}`),
		Form{Fields: map[string]string{"time": "when", "method": "what", "path": "where.to", "status": "how"}})
	if err != nil {
		t.Fatal(err)
	}
	e, err := l.Next()
	if err != nil {
		t.Fatal(err)
	}
	if got, want := show(e), "12-20T10:00:05 203.0.113.9 GET /x 404"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// An unparsable line gives a reason, and reveals none of its text.
func TestUnreadLines(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{`203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] "-" 408 0`, errNoRequest.Error()},
		{`203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] "\x16\x03\x01" 400 150`, errNoRequest.Error()},
		{`203.0.113.9 - - [20/Foo/2026:10:00:05 +0000] "GET / HTTP/1.1" 200 5`, errTime.Error()},
		{`192.0.2.1 host.example.com - - [20/Dec/2026:10:00:05 +0000] "GET / HTTP/1.1" 200 5`, errClient.Error()},
		{`host.example.com - - [20/Dec/2026:10:00:05 +0000] "GET / HTTP/1.1" 200 5`, errClient.Error()},
		{`203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] "GET / HT`, errTruncated.Error()},
		{`2026/12/20 10:00:05 [error] 7#7: *1 open() "/x" failed`, errUnknown.Error()},
		{`{"level":"info","msg":"started","ts":1797760805.25}`, errNamedMethod.Error()},
		{`{"time":"yesterday","method":"GET","path":"/"}`, errNamedTime.Error()},
		{`{"ts":1797760805.25,"method":"GET","pa`, errJSON.Error()},
	} {
		if got := read(t, c.line, ""); got != "log:1: "+c.want {
			t.Errorf("%s\n%s, want %s", c.line, got, c.want)
		}
	}
	l, err := Open("log", strings.NewReader(`GET /?token=s3cret "Bearer abc"`), Form{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.Next(); err.(*Unread).Shape != `xxx /?xxxxx=x0xxxx "xxxxxx xxx"` {
		t.Errorf("the line's shape is %q", err.(*Unread).Shape)
	}
}

func TestFields(t *testing.T) {
	l, err := Open("log", strings.NewReader(`203.0.113.9 - mary ann [20/Dec/2026:10:00:05 +0000] "GET / HTTP/1.1" 200 0 "-" "a \x22b\x22" "u 1"
{"time":"2026-12-20T10:00:06Z","method":"GET","path":"/","user":{"id":42,"mail":"-"}}`), Form{})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []map[string]string{
		{"1": "203.0.113.9", "3": "mary ann", "5": "GET / HTTP/1.1", "8": "", "9": `a "b"`, "10": "u 1", "11": "", "0": "", "user": ""},
		{"user.id": "42", "user.mail": "", "user": "", "1": ""},
	} {
		e, err := l.Next()
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range want {
			if got, ok := e.Field(name); ok != (value != "") || (ok && got != value) {
				t.Errorf("field %s is %q, want %q", name, got, value)
			}
		}
	}
}

// Custom formats use the syntax of nginx's log_format or Apache's LogFormat.
func TestOwnFormat(t *testing.T) {
	for _, c := range []struct{ format, line, want string }{
		{`$time_iso8601 ${remote_addr} $request_method "$uri" $args $status "$http_x_user_id" $request_time`, `2026-12-20T10:00:05+00:00 203.0.113.9 GET "/a b" x=1 200 "u \"7" 0.001`, `12-20T10:00:05 203.0.113.9 GET /a b?x=1 200 X-User-Id=[u "7]`},
		{`%v:%p %a %l %u %t "%r" %>s %b "%{X-User-Id}i" %D`, `example.com:80 203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] "GET /x?y HTTP/1.1" 200 5 "42" 17`, "12-20T10:00:05 203.0.113.9 GET /x?y 200 host=example.com X-User-Id=[42]"},
		{`$msec|$remote_addr|$request`, `1797760805.250|203.0.113.9|GET /x HTTP/1.1`, "12-20T10:00:05.25 203.0.113.9 GET /x 0"},
		{`$msec|$remote_addr|$request`, `1797760805.250,203.0.113.9,GET /x HTTP/1.1`, "log:1: " + errForm.Error()},
		{`%h %l %u %t %v "%r" %>s %b "%{Referer}i"`, `203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] example.com "GET /a HTTP/1.1" 200 25507 "-"`, "12-20T10:00:05 203.0.113.9 GET /a 200 host=example.com"},
		{`%h %l %u %t \"%r\" %>s %b`, `203.0.113.9 - - [20/Dec/2026:10:00:05 +0100] "GET /a HTTP/1.1" 200 5`, "12-20T09:00:05 203.0.113.9 GET /a 200"},
		{`LogFormat "%h %{%Y-%m-%d %H:%M:%S}t \"%r\" %>s" mine`, `203.0.113.9 2026-12-20 10:00:05 "GET /a HTTP/1.1" 200`, "12-20T10:00:05 203.0.113.9 GET /a 200"},
		{"log_format main '$remote_addr $time_local '\n  '\"$request\" $status';", `203.0.113.9 20/Dec/2026:10:00:05 +0000 "GET /a HTTP/1.1" 200`, "12-20T10:00:05 203.0.113.9 GET /a 200"},
		{`#Fields: date time c-ip cs-method cs-uri-stem sc-status`, `2026-12-20 10:00:05 203.0.113.9 GET /a 200`, "12-20T10:00:05 203.0.113.9 GET /a 200"},
		{`[$time_local] $remote_addr "$request"`, `[20/Dec/2026:10:00:05 +0000] 203.0.113.9 "GET /x HTTP/1.1" 7`, "log:1: " + errForm.Error()},
	} {
		if got := read(t, c.line, c.format); got != c.want {
			t.Errorf("%s\n%s\n%s, want\n%s", c.format, c.line, got, c.want)
		}
	}
	for format, want := range map[string]string{`$remote_addr "$request"`: "no time", `$time_local $remote_addr`: "no request", `$time_local$request`: "no separator between"} {
		if _, err := Open("log", strings.NewReader(""), Form{Format: format}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", format, err, want)
		}
	}
}

func TestUnknownFormat(t *testing.T) {
	if _, err := Open("log", strings.NewReader(""), Form{Format: "iis"}); err == nil || !strings.Contains(err.Error(), "use one of common, json, envoy") {
		t.Errorf("Open(format iis) = %v, want an error that lists the formats", err)
	}
	if got := read(t, `{"time":"2026-12-20T10:00:06Z","method":"GET","path":"/"}`, "common"); got != "log:1: "+errUnknown.Error() {
		t.Errorf("a JSON line in format common gives %q, want errUnknown", got)
	}
}

// No input crashes the reader, and every entry has what a replay needs.
func FuzzRead(f *testing.F) {
	f.Add(`203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] "GET /\x2 HTTP/1.1" 200 512 "-" "\`)
	f.Add(`{"ts":1797760805.25,"method":"GET","path":"/","headers":{"x-user-id":[]},"request":{"headers":[1]}}`)
	f.Add(`[2026-12-20T10:00:05.310Z] "POST /v1 HTTP/2" 204 - 154 0 226 100 "," "app" "cc" "items" "x"`)
	f.Add(`h2 2026-12-20T10:00:05Z app 203.0.113.9:2817 1 1 1 1 1 1 1 1 "GET / HTTP/2.0" "curl"`)
	f.Add("203.0.113.9:1 [20/Dec/2026:10:00:05.655] a b c 200 \"GET /\r\n<1>a b c: [")
	f.Fuzz(func(t *testing.T, text string) {
		for _, format := range []string{"", `%h %t "%r" $http_x_user_id`} {
			readAll(t, text, format)
		}
	})
}

func readAll(t *testing.T, text, format string) {
	l, err := Open("log", strings.NewReader(text), Form{Format: format})
	if err != nil {
		return
	}
	last := time.Time{}
	for {
		e, err := l.Next()
		if u := (*Unread)(nil); errors.As(err, &u) {
			continue
		}
		if err != nil {
			return
		}
		if e.Method == "" || e.URI == "" || e.Time.Before(last) || !isPlausible(e.Time) {
			t.Fatalf("Next() = %+v, want a method, a URI and a plausible, monotonic time", e)
		}
		last = e.Time
		e.Header("X-User-Id")
		e.Field("request.headers.a")
	}
}

// The response size is read from every format.
func TestSizes(t *testing.T) {
	for _, line := range []string{
		`203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] "GET / HTTP/1.1" 200 512 "-" "curl"`,
		`[2026-12-20T10:00:05.310Z] "POST /v1/items HTTP/2" 204 - 154 512 226 100 "198.51.100.7,10.0.35.28" "app" "cc21d9b0" "items" "tcp://10.0.2.1:80"`,
		`[2026-12-20T10:00:05.310Z] "GET /status HTTP/1.1" 418 - via_upstream - "-" 0 512 4 4 "-" "curl" "84961386" "web:8000" "10.44.1.27:80" inbound|8000|| 127.0.0.1:37854 10.44.1.27:80 10.44.1.23:37652 outbound_.8000 default`,
		`203.0.113.9:33317 [20/Dec/2026:10:00:05.655] web app/n1 10/0/30/69/109 200 512 - - ---- 1/1/1/1/0 0/0 {x.org} {} "GET /index.html HTTP/1.1"`,
		`h2 2026-12-20T10:00:05.186641Z app/my/50dc 203.0.113.9:2817 10.0.0.1:80 0.000 0.001 0.000 200 200 34 512 "GET https://www.example.com:443/a?b HTTP/2.0" "curl" C TLSv1.2 arn "Root=1" "www.example.com" "arn"`,
		`{"time":"2026-12-20T10:00:05Z","method":"GET","path":"/x","ip":"203.0.113.9","size":512}`,
		"#Fields: date time c-ip cs-method cs-uri-stem sc-status sc-bytes\n2026-12-20 10:00:05 203.0.113.9 GET /a 200 512",
	} {
		r, err := Open("log", strings.NewReader(line), Form{})
		if err != nil {
			t.Fatal(err)
		}
		if e, err := r.Next(); err != nil || e.Size != 512 {
			t.Errorf("%s: Next() = %+v, %v; want size 512", line, e, err)
		}
	}
}

func TestQuotedW3CFields(t *testing.T) {
	const head = "#Fields: date time c-ip cs-method cs-uri-stem cs(X-User-Id) cs(Referer) sc-status\n2026-12-20 10:00:05 203.0.113.9 GET /a "
	for fields, user := range map[string]string{
		`"Ann Lee" -`:       "Ann Lee",
		`"Ann ""A"" Lee" -`: `Ann "A" Lee`,
		`"a+b" "c d"`:       "a+b",
		`Ann+Lee ""`:        "Ann Lee",
		`"a b"`:             `"a`, // the quotes are a client's
	} {
		want := "12-20T10:00:05 203.0.113.9 GET /a 200 X-User-Id=[" + user + "]"
		if got := read(t, head+fields+" 200\n", ""); got != want {
			t.Errorf("%s is read as %s, want %s", fields, got, want)
		}
	}
}
