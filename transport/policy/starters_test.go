package policy_test

import (
	"strings"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/summary"
)

func TestSummaryOfAnUnlimitedDescriptor(t *testing.T) {
	p, _ := Parse("edge.yaml", []byte("name: edge\nrules: { staff: { descriptor: [role=staff], limits: unlimited } }\n"))
	if got, want := summary.Of(p), "unlimited; the call's other descriptors still count"; !strings.Contains(got, want) {
		t.Errorf("Summary() = %s, want it to say %q", got, want)
	}
}
