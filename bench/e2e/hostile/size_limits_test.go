//go:build e2e && long

package hostile

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/node/admin/adminapi"
)

// A sizeLimit takes a node to one row of docs/reference/size-limits.md.
type sizeLimit struct {
	// try sends input of size n, and returns the refusal or nil.
	try func(c *smallNode, n int) error
	// refusal is a part of the error beyond the maximum.
	refusal string
	// everyPort says that try needs more than the ports of a plain `stint serve`.
	everyPort bool
}

var sizeLimitRow = regexp.MustCompile(`(?m)^\| ([^|]+) \| ([\d,]+) ?(\w*) \| (\d+) MiB \|$`)

// Each maximum in the manual is accepted under the memory that it names, and one more is refused.
func TestSizeLimits(t *testing.T) {
	table, _, _ := strings.Cut(manual.Page(t, "docs/reference/size-limits.md"), "\n## ")
	rows := sizeLimitRow.FindAllStringSubmatch(table, -1)
	const headerLines = 2
	if lines := strings.Count(table, "\n|") - headerLines; len(rows) != lines || len(rows) != len(sizeLimits) {
		t.Fatalf("the manual has %d rows, of which %d can be read, want one for each of the %d tests", lines, len(rows), len(sizeLimits))
	}
	for _, row := range rows {
		name, _, _ := strings.Cut(row[1], ", with ")
		t.Run(name, func(t *testing.T) {
			limit, ok := sizeLimits[name]
			maximum, err := strconv.Atoi(strings.ReplaceAll(row[2], ",", ""))
			mib, mibErr := strconv.Atoi(row[4])
			if !ok || err != nil || mibErr != nil {
				t.Fatalf("there is no test for the row %s", row[0])
			}
			maximum <<= map[string]int{"KiB": 10, "MiB": 20}[row[3]]
			c := newSmallNode(t, mib, limit.everyPort)
			if err := limit.try(c, maximum); err != nil {
				t.Errorf("at %d: %v, want it accepted", maximum, err)
			}
			if err := limit.try(c, maximum+1); err == nil || !strings.Contains(err.Error(), limit.refusal) {
				t.Errorf("at %d: %v, want a refusal with %q", maximum+1, err, limit.refusal)
			}
			c.checkAlive()
			t.Log(c.memory())
		})
	}
}

func letters(n int) string { return strings.Repeat("k", n) }

// numbered formats 1 to n, with commas between.
func numbered(n int, format string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(format, i+1)
	}
	return strings.Join(parts, ",")
}

func (c *smallNode) post(path, body string) error {
	_, err := exchange(http.MethodPost, "http://"+c.Checks()+path, body)
	return err
}

// ofCheck is a limit on the fields of one check.
func ofCheck(refusal string, fields func(n int) string) sizeLimit {
	return sizeLimit{refusal: refusal, try: func(c *smallNode, n int) error {
		return c.post("/v1/check", `{"checks":[{`+fields(n)+`}]}`)
	}}
}

// ofPolicy is a limit on a policy file, which the node itself has to enforce.
func ofPolicy(refusal string, text func(n int) string) sizeLimit {
	return sizeLimit{refusal: refusal, try: func(c *smallNode, n int) error {
		return c.reload(adminapi.PolicyFile{Name: "api.yaml", Text: text(n)})
	}}
}

func ofRules(refusal string, rules func(n int) string) sizeLimit {
	return ofPolicy(refusal, func(n int) string { return "name: api\nkey: [ip]\nrules: {" + rules(n) + "}\n" })
}

func ofChange(refusal, path string, change func(n int) adminapi.ChangeRequest) sizeLimit {
	return sizeLimit{refusal: refusal, try: func(c *smallNode, n int) error { return c.change(http.MethodPut, path, change(n)) }}
}

// ofBlocks is a limit on the number of blocks. It sets only those that do not exist yet.
func ofBlocks(refusal string, key func(i int) string) sizeLimit {
	return sizeLimit{refusal: refusal, try: func(c *smallNode, n int) error {
		out, _ := kit.Stint(c.t, "override", "list", "--admin", c.Admin())
		have := strings.Count(out, "blocked")
		_, err := c.setAll("/v1/blocks", n-have, func(i int) adminapi.ChangeRequest { return adminapi.ChangeRequest{Key: key(have + i)} })
		return err
	}}
}

// firstLine sends bytes, and returns an error unless the response begins as wanted.
func firstLine(addr, request, want string) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = conn.Write([]byte(request))
	if err = errors.Join(err, conn.SetDeadline(time.Now().Add(time.Minute))); err != nil {
		return err
	}
	line, err := bufio.NewReader(conn).ReadString('\n')
	if !strings.HasPrefix(line, want) {
		return errors.Join(errors.New(line), err)
	}
	return nil
}

// paddedTable returns files whose table has exactly size bytes. Random hashes hardly compress, unless they
// are repeated.
func paddedTable(size, repeats int) []adminapi.PolicyFile {
	const rows, rowBytes = 90_000, len("sha256:0123456789abcdef,pro,\n")
	text := "api_key,plan,note\n" + hashedRows(rows, "%s,pro,\x00\n")
	noise := strings.ReplaceAll(hashedRows(size/16/repeats, strings.Repeat("%[1]s", repeats)), "sha256:", "")
	perRow := size/rows - rowBytes - 1
	var b strings.Builder
	for i, part := range strings.Split(text, "\x00")[:rows] {
		b.WriteString(part + noise[i*perRow:(i+1)*perRow])
	}
	b.WriteString(noise[:size-b.Len()-1] + "\n")
	return withTable("t.csv", b.String())
}

const (
	plainRule = "key: [ip]\nrules: { all: { limits: 1/1s } }\n"
	dayMS     = 24 * 60 * 60 * 1000
)

var sizeLimits = map[string]sizeLimit{
	"Key of a check":    ofCheck("512", func(n int) string { return `"limits":["9/1h"],"key":"` + letters(n) + `"` }),
	"ID of a check":     ofCheck("128", func(n int) string { return `"limits":["9/1h"],"key":"k","id":"` + letters(n) + `"` }),
	"Limits of a check": ofCheck("16", func(n int) string { return `"key":"k","limits":[` + numbered(n, `"9/%dm"`) + `]` }),
	"Attributes of a check": ofCheck("64", func(n int) string {
		return `"attributes":{"ip":"192.0.2.1",` + numbered(n-1, `"a%d":"v"`) + `}`
	}),
	"Count of a limit":  ofCheck("4294967295", func(n int) string { return fmt.Sprintf(`"key":"k","limits":["%d/1h"]`, n) }),
	"Window of a limit": ofCheck("366", func(n int) string { return fmt.Sprintf(`"key":"k","limits":["9/%dd"]`, n) }),
	"`wait_ms` of a request": {refusal: "from 0 to 300000", try: func(c *smallNode, n int) error {
		return c.post("/v1/check", fmt.Sprintf(`{"checks":[{"key":"wait","limits":["9/1h"]}],"wait_ms":%d}`, n))
	}},
	"`pause_ms` of a check": {refusal: "from 0 to 3600000", try: func(c *smallNode, n int) error {
		return c.post("/v1/check", fmt.Sprintf(`{"checks":[{"key":"pause","pause_ms":%d}]}`, n))
	}},
	"Checks in a request": {refusal: "413", try: func(c *smallNode, n int) error {
		return c.post("/v1/check", `{"checks":[`+numbered(n, `{"key":"k%d","limits":["9/1h"]}`)+`]}`)
	}},
	"Body of a request to `/v1/check`": {refusal: "413", try: func(c *smallNode, n int) error {
		const body = `{"checks":[{"key":"k","limits":["9/1h"]}]}`
		return c.post("/v1/check", strings.Repeat(" ", n-len(body))+body)
	}},
	"Headers of a request to the `checks` port": {refusal: "431", try: func(c *smallNode, n int) error {
		const head, end = "GET /openapi.json HTTP/1.1\r\nHost: localhost\r\nX-Padding: ", "\r\n\r\n"
		return firstLine(c.Checks(), head+letters(n-len(head)-len(end))+end, "HTTP/1.1 200")
	}},
	"Items in a gubernator request": {refusal: "1000", everyPort: true, try: func(c *smallNode, n int) error {
		const item = `{"name":"n","unique_key":"k%d","hits":1,"limit":9,"duration":60000}`
		return c.post("/v1/GetRateLimits", `{"requests":[`+numbered(n, item)+`]}`)
	}},
	"Redis command": {refusal: "-ERR", everyPort: true, try: func(c *smallNode, n int) error {
		size := n - len("*2\r\n$4\r\nPING\r\n$12345\r\n\r\n")
		return firstLine(c.RESP(), fmt.Sprintf("*2\r\n$4\r\nPING\r\n$%d\r\n%s\r\n", size, letters(size)), "$")
	}},

	"Policy file": ofPolicy("1 MiB", func(n int) string {
		const text = "name: api\n" + plainRule
		return text + strings.Repeat("# "+letters(77)+"\n", n/80+1)[:n-len(text)]
	}),
	"Name of a policy":             ofPolicy("32", func(n int) string { return "name: " + letters(n) + "\n" + plainRule }),
	"Count of a concurrency limit": ofRules("1000", func(n int) string { return fmt.Sprintf("a: { limits: %d concurrent max=5m }", n) }),
	"Rules of a policy":            ofRules("1000", func(n int) string { return numbered(n, "r%[1]d: { match: /r%[1]d, limits: 1/1s }") }),
	"Patterns of a policy": ofRules("4000", func(n int) string {
		rules := numbered(n/8, "r%[1]d: { match: [/a%[1]d, /b%[1]d, /c%[1]d, /d%[1]d, /e%[1]d, /f%[1]d, /g%[1]d, /h%[1]d], limits: 1/1s }")
		return rules + "," + numbered(n%8, "s%[1]d: { match: /s%[1]d, limits: 1/1s }")
	}),
	"Limits of a rule":  ofRules("16", func(n int) string { return "a: { limits: [" + numbered(n, "%[1]d/%[1]dm") + "] }" }),
	"`delay` of a rule": ofRules("30s", func(n int) string { return fmt.Sprintf("a: { limits: 1/1s, delay: %ds }", n) }),
	"Body template of a denial": ofPolicy("8", func(n int) string {
		return "name: api\ndenied: { headers: { Content-Type: text/plain }, body: " + letters(n) + " }\n" + plainRule
	}),
	"Rows of a table": {refusal: "the maximum is 1000000", try: func(c *smallNode, n int) error {
		return c.reload(withTable("t.csv", "api_key,plan\n"+hashedRows(n, "%s,pro\n"))...)
	}},
	"Table file": {refusal: "128 MiB", try: func(c *smallNode, n int) error { return c.reload(paddedTable(n, 1)...) }},
	"Files of a push": {refusal: "the maximum is 100", try: func(c *smallNode, n int) error {
		var files []adminapi.PolicyFile
		for i := range n {
			files = append(files, adminapi.PolicyFile{Name: fmt.Sprintf("p%d.yaml", i), Text: fmt.Sprintf("name: p%d\n%s", i, plainRule)})
		}
		return c.push(n, files...)
	}},
	"Size of a push": {refusal: "the maximum is 33554432", try: func(c *smallNode, n int) error {
		empty := withTable("t.csv", "")
		return c.push(1, paddedTable(n-len(empty[0].Name+empty[0].Text+empty[1].Name), 4)...)
	}},

	"Active overrides and blocks": ofBlocks("the maximum of 100000", address),
	"Overrides and blocks with a wildcard": {refusal: "the maximum of 256", try: func(c *smallNode, n int) error {
		const byUser = "name: api\nattributes: { user: { header: X-User } }\nkey: [user]\nrules: { all: { limits: 1/1s } }\n"
		if err := c.reload(adminapi.PolicyFile{Name: "api.yaml", Text: byUser}); err != nil {
			return err
		}
		return ofBlocks("", func(i int) string { return fmt.Sprintf("user=%d-*", i) }).try(c, n)
	}},
	"Limits of an override": ofChange("the maximum is 16", "/v1/overrides", func(n int) adminapi.ChangeRequest {
		return adminapi.ChangeRequest{Key: address(1), Limits: strings.Split(numbered(n, "9/%dm"), ",")}
	}),
	"Reason of a change": ofChange("the maximum is 256", "/v1/blocks", func(n int) adminapi.ChangeRequest { return adminapi.ChangeRequest{Key: address(1), Reason: letters(n)} }),
	"Author of a change": ofChange("the maximum is 64", "/v1/blocks", func(n int) adminapi.ChangeRequest { return adminapi.ChangeRequest{Key: address(1), Author: letters(n)} }),
	"Duration of an override or a block": ofChange("ten years", "/v1/blocks", func(days int) adminapi.ChangeRequest {
		return adminapi.ChangeRequest{Key: address(1), ForMS: int64(days) * dayMS}
	}),
	"Duration of a customer link": ofChange("400 days", "/v1/links", func(days int) adminapi.ChangeRequest {
		return adminapi.ChangeRequest{Key: address(1), ForMS: int64(days) * dayMS}
	}),
	"Records on a page of `/v1/steering`": {refusal: "1000", try: func(c *smallNode, n int) error {
		if _, err := c.setAll("/v1/blocks", n+1, func(i int) adminapi.ChangeRequest { return adminapi.ChangeRequest{Key: address(i)} }); err != nil {
			return err
		}
		page, err := exchange(http.MethodGet, fmt.Sprintf("http://%s/v1/steering?limit=%d", c.Admin(), n), "")
		if got := strings.Count(string(page), `"kind"`); err == nil && got != n {
			return fmt.Errorf("the page has %d records", got)
		}
		return err
	}},
}
