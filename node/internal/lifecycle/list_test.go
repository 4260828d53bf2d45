package lifecycle

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// calls records what a list does to its parts.
type calls []string

func (c *calls) add(call string) { *c = append(*c, call) }

// part returns a part whose steps succeed.
func (c *calls) part(name string) Part {
	return Part{
		Name:     name,
		Start:    func() error { c.add("start " + name); return nil },
		HandOver: func(*Shutdown) error { c.add("hand over " + name); return nil },
		Stop:     func(*Shutdown) error { c.add("stop " + name); return nil },
	}
}

func (c *calls) want(t *testing.T, want ...string) {
	t.Helper()
	if !slices.Equal(*c, want) {
		t.Errorf("the calls are %q, want %q", *c, want)
	}
}

func inTenSeconds() *Shutdown { return NewShutdown(10*time.Second, 0) }

// run starts the parts, and returns the error of their stop.
func run(t *testing.T, parts ...Part) error {
	t.Helper()
	list := NewList(parts...)
	if err := list.Start(inTenSeconds); err != nil {
		t.Fatalf("Start() = %v", err)
	}
	return list.Stop(inTenSeconds())
}

func TestAllPartsHandOverBeforeOneStops(t *testing.T) {
	var c calls
	off := c.part("off")
	off.IsOff = true
	if err := run(t, c.part("counters"), Part{Name: "without steps"}, off, c.part("usage"), c.part("ports")); err != nil {
		t.Errorf("Stop() = %v", err)
	}
	c.want(t,
		"start counters", "start usage", "start ports",
		"hand over ports", "hand over usage", "hand over counters",
		"stop ports", "stop usage", "stop counters")
}

func TestAFailedStartStopsWhatHasStarted(t *testing.T) {
	var c calls
	cause := errors.New("the port is in use")
	failing, noisy := c.part("ports"), c.part("usage")
	failing.Start = func() error { return cause }
	noisy.HandOver = func(*Shutdown) error { return errors.New("no peer") }
	list := NewList(c.part("counters"), noisy, failing, c.part("readiness"))

	if err := list.Start(inTenSeconds); err != cause {
		t.Errorf("Start() = %v, want only %v", err, cause)
	}
	if err := list.Stop(inTenSeconds()); err != nil {
		t.Errorf("Stop() after the failure = %v", err)
	}
	c.want(t, "start counters", "start usage", "hand over counters", "stop usage", "stop counters")
}

func TestAnErrorDoesNotEndTheShutdown(t *testing.T) {
	var c calls
	ofHandOver, ofStop, ofWork := errors.New("hand over"), errors.New("stop"), errors.New("work")
	failing := Part{
		HandOver: func(stop *Shutdown) error {
			stop.Go(func() error { return ofWork })
			return ofHandOver
		},
		Stop: func(*Shutdown) error { return ofStop },
	}
	err := run(t, c.part("counters"), failing)
	for _, want := range []error{ofHandOver, ofStop, ofWork} {
		if !errors.Is(err, want) {
			t.Errorf("Stop() = %q, which lacks %q", err, want)
		}
	}
	c.want(t, "start counters", "hand over counters", "stop counters")
}

func TestASlowSaveDelaysOnlyTheEndOfTheShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var nextAfter time.Duration
		next := Part{Stop: func(*Shutdown) error { nextAfter = time.Since(began); return nil }}
		slow := Part{HandOver: func(stop *Shutdown) error {
			stop.Go(func() error { time.Sleep(time.Minute); return nil })
			return nil
		}}
		run(t, next, slow)
		if took := time.Since(began); nextAfter != 0 || took != time.Minute {
			t.Errorf("the next part has stopped after %v, and Stop has taken %v; want 0s and 1m", nextAfter, took)
		}
	})
}

func TestAPartCanGiveTheNextOnesNewTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var endedAfter []time.Duration
		waitFor := func(share time.Duration) Part {
			return Part{HandOver: func(stop *Shutdown) error {
				<-stop.Within(share).Done()
				endedAfter = append(endedAfter, time.Since(began))
				return nil
			}}
		}
		extend := Part{HandOver: func(stop *Shutdown) error {
			stop.SetDeadline(stop.Deadline().Add(4 * time.Second))
			return nil
		}}
		run(t, waitFor(time.Hour), extend, waitFor(time.Hour), waitFor(time.Second))
		if want := []time.Duration{time.Second, 10 * time.Second, 14 * time.Second}; !slices.Equal(endedAfter, want) {
			t.Errorf("the parts have given up after %v, want %v", endedAfter, want)
		}
	})
}

func TestCheckpointsThatWaitComeLast(t *testing.T) {
	var c calls
	list := NewList(Part{Checkpoint: func() { c.add("waits") }}, Part{StartCheckpoint: func() { c.add("starts") }})
	list.StartCheckpoint()
	c.want(t, "starts")
	c = nil
	list.Checkpoint()
	c.want(t, "starts", "waits")
}
