//go:build e2e

package commands

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// Other users can read a process's arguments, so a secret may come from a file or from standard
// input instead. Errors do not print it.
func TestHeadersFromAFile(t *testing.T) {
	t.Parallel()
	example, _ := kit.Stint(t, "policy", "example", "ipto")
	page := kit.TempFile(t, "ipto.yaml", example)
	key := func(stdin string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), kit.Binary, append([]string{"policy", "key"}, args...)...)
		cmd.Stdin = strings.NewReader(stdin)
		out, _ := cmd.CombinedOutput() // a failure shows in the output
		return string(out)
	}
	const secret = "Authorization: Bearer s3cret\n"
	want := key("", page, "-H", strings.TrimSpace(secret))
	if !strings.Contains(want, "token=sha256:") {
		t.Fatalf("the key is %s, want a hashed token", want)
	}
	if got := key("", page, "-H", "@"+kit.TempFile(t, "headers", "\n"+secret)); got != want {
		t.Errorf("headers from a file: got %s, want %s", got, want)
	}
	if got := key(secret, page, "-H", "@-"); got != want {
		t.Errorf("headers from standard input: got %s, want %s", got, want)
	}
	if got := key("s3cret\n", page, "-H", "@-"); !strings.Contains(got, "line 1: want Name: value") || strings.Contains(got, "s3cret") {
		t.Errorf("a line without a name: got %s, want an error without the secret", got)
	}
	if got := key(example, "-", "-H", "@-"); !strings.Contains(got, "cannot both be read from standard input") {
		t.Errorf("two files from standard input: got %s, want an error", got)
	}
}

// A body makes the request a POST, as it does for curl.
func TestTryWithABodyIsAPost(t *testing.T) {
	t.Parallel()
	api := kit.TempFile(t, "api.yaml", "name: api\nclient_ip: { trusted_proxies: [] }\nkey: [ip]\nrules: { all: { limits: 100/1m }, login: { match: POST /login, limits: 5/1m } }\n")
	for _, c := range []struct {
		args []string
		want string
	}{{[]string{"/login", "-d", "a=b"}, "X-RateLimit-Limit: 5\n"}, {[]string{"GET", "/login", "-d", "a=b"}, "X-RateLimit-Limit: 100\n"}} {
		if out, code := kit.Stint(t, append([]string{"policy", "try", api}, c.args...)...); code != kit.ExitOK || !strings.Contains(strings.ReplaceAll(out, "\r", ""), c.want) {
			t.Errorf("%s: status %d, want %q:\n%s", c.args, code, c.want, out)
		}
	}
}
