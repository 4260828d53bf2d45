package ports

import "testing"

func TestFree(t *testing.T) {
	p, err := Free(5)
	if err != nil {
		t.Fatal(err)
	}
	for i, a := range p {
		for _, b := range p[:i] {
			if a-b < PerNode && b-a < PerNode {
				t.Errorf("the port ranges at %d and %d overlap", a, b)
			}
		}
	}
	if _, err := Free(100_000); err == nil {
		t.Error("Free(100000) succeeded, want an error")
	}
}
