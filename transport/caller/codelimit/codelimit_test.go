package codelimit

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport"
)

// The clients for Python and JavaScript run the same cases.
func TestKeys(t *testing.T) {
	var cases struct{ Keys map[string]string }
	text, err := os.ReadFile("../../client/testdata/callers.json")
	if err != nil || json.Unmarshal(text, &cases) != nil || len(cases.Keys) == 0 {
		t.Fatalf("cannot read the cases: %v", err)
	}
	rule, err := NewRule("POST /login", []string{"5/1m"})
	if err != nil {
		t.Fatal(err)
	}
	for value, want := range cases.Keys {
		check := rule.Check(ValueKey(value))
		if string(check.Key) != "\x01code\x1fPOST /login\x1f"+want || string(check.Key[check.Caller:]) != want || check.Limits[0].Origin != transport.FromCode {
			t.Errorf("%q has the key %q with its caller at %d, want the caller %q", value, check.Key, check.Caller, want)
		}
	}
}

func TestMistakesAreRefused(t *testing.T) {
	for _, args := range [][]string{
		{"login"}, {"5/1m", "9/1h"}, {"", "5/1m"}, {`a"`, "5/1m"}, {"a\x1f", "5/1m"}, {strings.Repeat("a", 65), "5/1m"},
		{"login", "5 per minute"}, {"login", "2 concurrent max=1m"}, {"login", "5/1m distinct"},
		{"é", "5/1m"}, strings.Fields("login" + strings.Repeat(" 5/1m", 17)),
	} {
		if _, err := NewRule(args[0], args[1:]); err == nil {
			t.Errorf("NewRule(%q, %q) succeeded, want an error", args[0], args[1:])
		}
	}
}
