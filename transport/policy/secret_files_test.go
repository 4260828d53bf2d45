package policy_test

import (
	"os"
	"path/filepath"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
)

func TestASecretFileIsBesideThePolicyOrInTheWorkingDirectory(t *testing.T) {
	dir := t.TempDir()
	beside := filepath.Join(dir, "secret")
	if err := os.WriteFile(beside, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	p, _ := Parse(filepath.Join(dir, "a.yaml"), []byte("name: a\nrules: { all: { key: everyone, limits: 1/1m } }\n"))
	for written, want := range map[string]string{"secret": beside, "elsewhere": "elsewhere", "/run/secret": "/run/secret", "": ""} {
		if got := p.SecretPath(written); got != want {
			t.Errorf("SecretPath(%q) = %q, want %q", written, got, want)
		}
	}
}
