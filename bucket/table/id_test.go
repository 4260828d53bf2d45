package table

import "testing"

func TestJobsValuesAndTenantsBelongToTheirKey(t *testing.T) {
	a, b := hasher.Key([]byte("a")), hasher.Key([]byte("b"))
	for name, hash := range map[string]func(KeyHash) [2]uint64{
		"Job":   func(k KeyHash) [2]uint64 { return [2]uint64{uint64(k.Job(1)), uint64(k.Job(2))} },
		"Value": func(k KeyHash) [2]uint64 { return [2]uint64{uint64(k.Value(1)), uint64(k.Value(2))} },
		"Tenant": func(k KeyHash) [2]uint64 {
			return [2]uint64{uint64(k.Tenant([]byte("1"))), uint64(k.Tenant([]byte("2")))}
		},
	} {
		if ofA, ofB := hash(a), hash(b); ofA[0] == ofA[1] || ofA[0] == ofB[0] {
			t.Errorf("%s gives %x under one key and %x under another, want different hashes", name, ofA, ofB)
		}
	}
	if job, value := a.Job(0), a.Value(0); job != 0 || value != 0 {
		t.Errorf("no job and no value hash to %x and %x, want 0", job, value)
	}
	if got := KeyHashOf(a.Bytes()); got != a {
		t.Errorf("KeyHashOf(Bytes()) = %v, want %v", got, a)
	}
}
