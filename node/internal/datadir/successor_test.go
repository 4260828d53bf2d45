package datadir

import "testing"

func TestOnlyASuccessorContinuesTheWorkOfAnotherName(t *testing.T) {
	for _, c := range []struct {
		stopped, running Node
		want             bool
	}{
		{named("a"), named("b"), false},
		{named("a"), host("b"), false},
		{host("a"), named("b"), false},
		{host("a"), atPort7170("a"), false},
		{host("a"), host("b"), true},
	} {
		for _, overlaps := range []bool{false, true} {
			v := newVolume(t)
			v.start(c.stopped)
			v.write(c.stopped.Name+".steering", "a")
			if !overlaps {
				v.stop(c.stopped.Name)
			}
			dir := v.start(c.running)
			if overlaps && dir.Succeeds(c.stopped.Name) {
				t.Errorf("%+v succeeds %+v while that runs", c.running, c.stopped)
			}
			v.stop(c.stopped.Name)
			if got := dir.Succeeds(c.stopped.Name); got != c.want {
				t.Errorf("%+v succeeds %+v: %v, want %v; they have overlapped: %v", c.running, c.stopped, got, c.want, overlaps)
			}
		}
	}
}
