package policy_test

import (
	"fmt"
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
)

func TestWhatCheckSaysOfOnDisconnect(t *testing.T) {
	for rule, c := range map[string]struct {
		says    string
		isValid bool
	}{
		"limits: 2 concurrent max=5m, on_disconnect: wait":               {"", true},
		"limits: 2 concurrent max=5m, on_disconnect: wait, shadow: true": {"", true},
		"limits: 2/1m, on_disconnect: wait":                              {"has no concurrency limit", false},
		"limits: 2 concurrent max=5m, on_disconnect: keep":               {"cancel or wait", false},
	} {
		p, problems := Parse("api.yaml", []byte("name: api\nkey: [ip]\nrules: { jobs: { "+rule+" } }\n"))
		if (p != nil) != c.isValid || !strings.Contains(fmt.Sprint(problems), c.says) {
			t.Errorf("%s: valid: %v, with %v; want %v, with %q", rule, p != nil, problems, c.isValid, c.says)
		}
	}
}
