package ticket

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/door"
)

func stopNow(d *Door) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	d.Shutdown(ctx)
}

func part(ticket string, offset int, text string) Report {
	return Report{Ticket: ticket, Status: 200, Running: true, Offset: int64(offset), Content: Content{Body: &text}}
}

func TestARequestOutlivesTwoNodes(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		second := c.start("n1", door.Config{})
		c.isClustered = true
		tokens, login, slots := c.begin(d, get("/tokens")).Ticket, c.begin(d, get("/login")).Ticket, c.begin(d, get("/slots")).Ticket
		c.expectState(d, part(tokens, 0, `{"used":4`), Running)
		c.expectState(d, Report{Ticket: slots, Status: 200, Running: true}, Running)
		stopNow(d)
		c.expectState(d, part(tokens, 9, `2`), Running) // a node passes reports on until it exits
		delete(c.doors, "n0")
		third := c.start("n2", door.Config{})
		stopNow(second)
		delete(c.doors, "n1")
		restarted := c.start("n0", door.Config{})
		c.expectRecords("answered 1")

		last := part(tokens, 10, `}`)
		last.Running = false
		c.expectState(restarted, last, Ended)
		c.expectState(third, Report{Ticket: login, Status: 200}, Ended)
		c.expectRecords("answered 1", "answered 42", "answered 0")
		if got := c.begin(third, get("/tokens")); got.Remaining != 1000-42-100 {
			t.Errorf("%d tokens remain, want the real cost to have replaced the estimate", got.Remaining)
		}
		c.expectAllowed(third, "/slots", false)
		c.expectState(restarted, Report{Ticket: slots}, Ended)
		c.expectAllowed(third, "/slots", true)
	})
}

func TestARequestOutlivesAFullRestart(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		var file []byte
		d.save = func(requests []byte) error { file = requests; return nil }
		end := Report{Ticket: c.begin(d, get("/model")).Ticket, Status: 200, Headers: Headers{"x-cost": {"7"}}}
		stopNow(d)
		c.expectState(d, end, Unavailable)
		delete(c.doors, "n0")
		c.isClustered = true
		other := c.start("n1", door.Config{})
		c.expectState(other, end, Unavailable) // the node with the file may start later
		if startID, err := c.start("n0", door.Config{}).Resume(file); err != nil || startID != d.self.startID {
			t.Fatalf("Resume() = %d, %v; want %d", startID, err, d.self.startID)
		}
		c.expectState(other, end, Ended)
		c.expectRecords("answered 7")
	})
}

func TestARequestWithoutItsReportIsAGap(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		for _, path := range []string{"/tokens", "/login", "/slots"} {
			c.begin(d, get(path))
			time.Sleep(Lifetime + time.Second)
		}
		c.expectRecords("abandoned 100", "lost", "abandoned 1", "lost", "abandoned 1")

		c.endings = nil
		c.begin(d, get("/tokens"))
		d.save = func([]byte) error { return errors.New("the disk is full") }
		stopNow(d)
		c.expectRecords("stopped 100", "lost")
	})
}

// The file is from release 0.6.0, and must not be recorded again.
func TestSavedRequestsOfARelease(t *testing.T) {
	file, err := os.ReadFile("testdata/0.6.0.requests")
	if err != nil {
		t.Fatal(err)
	}
	inCluster(t, func(c *cluster, d *Door) {
		for _, damaged := range []string{"", "{}", strings.Replace(string(file), "1000/1h", "often", 1), string(file[:len(file)/2])} {
			if _, err := d.Resume([]byte(damaged)); err == nil {
				t.Errorf("Resume(%.40q) succeeds, want an error", damaged)
			}
		}
		if _, err := d.Resume(file); err != nil {
			t.Fatal(err)
		}
		last := part(d.allRunning()[0].ticket, 9, `2}`)
		last.Running = false
		c.expectState(d, last, Ended)
		c.expectRecords("answered 42")
	})
}

func TestARedirectTakesASpellingBackAfterItsNodeHasStopped(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		second := c.start("n1", door.Config{})
		c.isClustered = true
		redirected, served := c.begin(d, get("/Plain?a=1")), c.begin(d, get("/Plain?a=1"))
		stopNow(d)
		delete(c.doors, "n0")
		c.expectState(second, Report{Ticket: redirected.Ticket, Status: 308, Headers: Headers{"location": {"/plain?a=1"}}}, Ended)
		c.expectState(second, Report{Ticket: served.Ticket, Status: 200}, Ended)
		if v := c.begin(second, get("/plain")); v.Remaining != 3 {
			t.Errorf("after a redirect and two served requests, %d of 5 remain, want 3", v.Remaining)
		}
	})
}
