package policy_test

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"unicode/utf8"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/textfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func seeds(f *testing.F) {
	for _, glob := range []string{"testdata/bad.yaml", "examples/*.yaml"} {
		names, _ := filepath.Glob(glob)
		for _, name := range names {
			b, err := os.ReadFile(name)
			if err != nil {
				f.Fatal(err)
			}
			f.Add(b)
		}
	}
	for _, s := range []string{
		"", "\n", "---\n", "a: &a [*a]", "a: b: c", "{ match: GET /a/{id} }", "\tname: a", "name: a\n---\nname: b", "\xff\xfe", "\ufeffname: a",
		"\xff\x00me: My API\nclient_ip:\n  ", // read as UTF-16
		"a: &a5?**L", "[\nb " + strings.Repeat("\\", 2000) + " *rb", "name: \"\\u00e9\\\n  x\"", "a: >\n x\n\n  y\n z", "a: |+\n x\n\n", "? [a]\n: b", "<<: {a: 1}", "a: 'x''y'", "name: a\rrules: b\r",
		top + "rules:\n" + rest + "headers: { X: \"${limit}\", Y: ~ }\nnotify: [ { url: \"http://a\", at: 80% } ]\n",
		top + "rules: { x: { limits: [5/1m, 5/1h], overrides: [ { key: { token: abc }, limits: unlimited, until: 2026-01-01 } ] } }\n",
	} {
		f.Add([]byte(s))
	}
}

// For any input, Parse terminates within its memory limit, every problem has a valid position, and
// parsing twice gives the same policy.
func FuzzParse(f *testing.F) {
	seeds(f)
	f.Fuzz(func(t *testing.T, src []byte) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		p, ps := ParseAt(policytest.Day, "f.yaml", src)
		runtime.ReadMemStats(&after)
		// A line without a mistake needs a few kilobytes. To find a YAML error, the file is read up
		// to twenty times.
		if spent := after.TotalAlloc - before.TotalAlloc; spent > 64<<20+uint64(len(src))*4096 {
			t.Errorf("Parse allocated %d bytes for %d bytes of input, want at most 64 MiB plus 4 KiB per byte", spent, len(src))
		}
		if (p == nil) != ps.Err() {
			t.Fatalf("policy: %v, errors: %v; want exactly one of them", p != nil, ps.Err())
		}
		page := yamlfile.NewSource(string(textfile.Decode(src)))
		for i, pr := range ps {
			if pr.Line < 0 || pr.Line > len(page.Lines) || (pr.Line > 0 && (pr.Col < 1 || pr.Len < 1)) || pr.Message == "" || !utf8.ValidString(pr.Source) {
				t.Errorf("problem %d = %+v, want a valid position, message and source", i, pr)
			}
			if n := utf8.RuneCountInString(page.Line(pr.Line)); pr.Line > 0 && (pr.Col > n+1 || pr.Len > max(1, n-pr.Col+1)) {
				t.Errorf("the carets leave the line: %+v", pr)
			}
			if i > 0 && pr.Line > 0 && pr.Line < ps[i-1].Line {
				t.Errorf("line %d comes behind line %d", pr.Line, ps[i-1].Line)
			}
		}
		if err := ps.WriteText(io.Discard); err != nil {
			t.Error(err)
		}
		var b strings.Builder
		ps.WriteJSON(&b)
		if !json.Valid([]byte(b.String())) {
			t.Errorf("WriteJSON() = %s, want valid JSON", b.String())
		}
		if p == nil {
			return
		}
		again, _ := ParseAt(policytest.Day, "f.yaml", src)
		if again == nil || summary.Of(again) != summary.Of(p) {
			t.Errorf("read again it means something else:\n%s", summary.Of(p))
		}
	})
}
