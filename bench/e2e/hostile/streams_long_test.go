//go:build e2e && long

package hostile

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/stream"
)

// With the chart's memory, thousands of streams stay open while half a million keys are counted.
// More streams than fit are refused, health says so, and the memory returns to the table.
func TestThousandsOfStreamsInSmallMemory(t *testing.T) {
	t.Run("streams first", func(t *testing.T) { holdThousandsOfStreams(t, false) })
	t.Run("keys first", func(t *testing.T) { holdThousandsOfStreams(t, true) })
}

func holdThousandsOfStreams(t *testing.T, keysFirst bool) {
	const streams, keys, tooMany = 3000, 500_000, 3000
	c := newSmallNode(t, 512, true)
	capacity := c.metric("stint_lines_max")
	ctx, closeAll := context.WithCancel(t.Context())
	defer closeAll()
	if keysFirst {
		c.count(keys)
	}
	held, err := stream.HoldEvents(ctx, c.api, streams)
	if err != nil {
		t.Fatal(err)
	}
	c.count(keys)
	checkOpen := func() {
		t.Helper()
		c.events.Send()
		if err := held.Exchange(); err != nil {
			t.Fatal(err)
		}
		lines, evicted := c.metric("stint_lines"), c.metric("stint_lines_evicted_total")
		t.Logf("%d streams, %.0f counters, %s", len(held), lines, c.memory())
		if lines < keys || evicted > 0 {
			t.Errorf("the table has %.0f counters and has evicted %.0f, want %d and none", lines, evicted, keys)
		}
	}
	checkOpen()
	if health := c.health(); strings.Contains(health, "budget") {
		t.Errorf("health says %q, want no refusal", health)
	}

	more, err := stream.HoldEvents(ctx, c.api, tooMany)
	if !strings.Contains(fmt.Sprint(err), "503") {
		t.Errorf("%d further streams: %v, want a 503", tooMany, err)
	}
	held = append(held, more...)
	checkOpen()
	if health := c.health(); !strings.Contains(health, "budget: The api port") || !strings.Contains(health, "memory limit") {
		t.Errorf("health says %q, want it to name the budget and the memory limit", health)
	}

	closeAll()
	kit.Within(t, 30*time.Second, func() error {
		return kit.Unless(c.metric("stint_lines_max") >= capacity, "the table has not regained its capacity")
	})
	c.fill()
	c.checkAlive()
}

// A node whose streams have borrowed all that they can takes over more denying counters than it has
// left room for. It keeps them all, and closes only as many streams as it must.
func TestHandoffRecallsTheLoan(t *testing.T) {
	const keys = 1_600_000
	cluster := []string{"--bind", "127.0.0.1", "--replicas", "0"}
	c := newSmallNode(t, 512, true, cluster...)
	other, err := kit.NewGroup(t).Start(proc.Spec{Name: "other", Path: kit.Binary, Args: append([]string{
		"serve", "--name", "other", "--port", fmt.Sprint(kit.FreePorts(t, 1)[0]), "--join", c.Gossip(), "--patience", "5",
		"--secret-file", c.secretFile, "--policy", kit.TempFile(t, "api.yaml", smallPolicy),
	}, cluster...)})
	if err != nil {
		t.Fatal(err)
	}
	kit.Within(t, 30*time.Second, func() error {
		held := c.metric("stint_partitions_held")
		return kit.Unless(held < 2400, "the node still holds %.0f partitions", held)
	})
	if allowed := c.countUnder("1/1h", keys); allowed != keys {
		t.Fatalf("%d first hits were allowed, want %d", allowed, keys)
	}
	held, err := stream.HoldEvents(t.Context(), c.api, 6000)
	if capacity := c.metric("stint_lines_max"); !strings.Contains(fmt.Sprint(err), "503") || capacity >= keys {
		t.Fatalf("%d streams (%v) leave room for %.0f counters, want a 503 and room for fewer than %d", len(held), err, capacity, keys)
	}
	if err := other.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	if allowed := c.countUnder("1/1h", keys); allowed != 0 {
		t.Errorf("after the handoff, %d of %d exhausted keys were allowed, want none", allowed, keys)
	}
	open := int(c.metric(`stint_share_used{port="api",share="requests"}`))
	t.Logf("%d of %d streams are open beside %.0f counters, %s", open, len(held), c.metric("stint_lines"), c.memory())
	if open >= len(held)*9/10 || open < len(held)/2 {
		t.Errorf("%d of %d streams are open, want 50 to 90%% of them", open, len(held))
	}
	c.checkWithinLimit(512)
}

// Large prompts with streamed responses, and large response headers, each add up to several times the
// node's memory.
func TestLargeMessagesInSmallMemory(t *testing.T) {
	const clients, promptBytes = 400, 4 << 20
	prompt := `{"text":"` + strings.Repeat("x", promptBytes) + `","user":"a"}`
	post := fmt.Sprintf("POST /prompt HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(prompt), prompt)
	c := newSmallNode(t, 512, true)
	c.exhaustKeys()
	c.count(500_000)
	for _, w := range []holdMethod{
		sendRaw("a large prompt", post, true),
		sendRaw("half a long response head", "GET /half-a-head HTTP/1.1\r\nHost: x\r\n\r\n", true),
		sendRaw("a long response head", "GET /head HTTP/1.1\r\nHost: x\r\n\r\n", true),
	} {
		w.part = int(c.metric(`stint_share_max{port="api",share="connections"}`)) / clients
		c.holdPorts("api: "+w.name, 10*time.Second, map[string][]holdMethod{"api": {w}})
	}
	c.checkWithinLimit(512)
}

// checkWithinLimit fails the test if the node was killed, or has ever reached its memory limit.
func (c *smallNode) checkWithinLimit(mib int) {
	c.t.Helper()
	c.checkAlive()
	var peak int
	if _, err := fmt.Sscanf(c.memory(), "VmHWM: %d kB", &peak); err != nil || peak >= mib<<10 {
		c.t.Errorf("the node has used %d MiB (%v), want less than %d", peak>>10, err, mib)
	}
}

func (c *smallNode) health() string {
	c.t.Helper()
	_, page, err := proc.Page(c.t.Context(), "http://"+c.Admin()+"/readyz?verbose")
	if err != nil {
		c.t.Fatal(err)
	}
	return string(page)
}
