package codekey

import (
	"testing"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codelimit"
)

func TestAValueHasTheCounterOfItsHash(t *testing.T) {
	for _, value := range []string{"42", "Ann Lee", `a"b\c`, "a,b=c", "user:42", "sha256:42", "Zoë"} {
		plain, secret := codelimit.ValueKey(value), codelimit.SecretKey(value)
		whole := caller.AppendOfRule(nil, Policy, "api", plain)
		want := caller.AppendOfRule(nil, Policy, "api", secret)
		if got := AppendCounterName(nil, whole); !HasPlainValue(whole) || HasPlainValue(want) || string(got) != string(want) {
			t.Errorf("%s has the counter %q, want %q", plain, got, want)
		}
		if got := Hashed(string(plain)); got != string(secret) || !IsHashed(got) || Hashed(got) != "" {
			t.Errorf("Hashed(%s) = %s, want %s", plain, got, secret)
		}
	}
}

func TestOtherKeysKeepTheirCounters(t *testing.T) {
	for _, whole := range [][]byte{
		[]byte("key=42"),
		caller.AppendOfRule(nil, Policy, "api", []byte("ip=203.0.113.9")),
		caller.AppendOfRule(nil, Policy, "api", []byte("everyone")),
		caller.AppendOfRule(nil, "codes", "api", []byte("key=42")),
		caller.AppendOfRule(nil, Policy, "api", nil),
	} {
		if HasPlainValue(whole) {
			t.Errorf("%q is taken for a value in code", whole)
		}
	}
}
