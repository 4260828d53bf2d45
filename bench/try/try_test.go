package try

import (
	"errors"
	"testing"
)

func TestTheFirstStepThatFailsEndsIt(t *testing.T) {
	first, last := errors.New("first"), errors.New("last")
	steps := 0
	err := Catch(func() {
		defer Finally(func() error { steps++; return last })
		To(nil)
		steps += Get(1, nil)
		steps += Get(10, first)
		steps = 100
	})
	if steps != 2 || !errors.Is(err, first) || !errors.Is(err, last) {
		t.Errorf("Catch() = %v after %d steps, want both errors after 2", err, steps)
	}
	if err := Catch(func() { defer Finally(func() error { return last }) }); !errors.Is(err, last) {
		t.Errorf("Catch() = %v, want the error of Finally", err)
	}
	if err := Catch(func() { defer Finally(func() error { return nil }) }); err != nil {
		t.Error(err)
	}
}

func TestOtherPanicsPass(t *testing.T) {
	defer func() {
		if r := recover(); r != "index out of range" {
			t.Errorf("recovered %v, want the original panic", r)
		}
	}()
	Catch(func() {
		defer Finally(func() error { return nil })
		panic("index out of range")
	})
}
