//go:build e2e

package gateways

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"
)

// failoverTime is several times what the relaxed timeouts of a recipe need to notice a frozen node.
const failoverTime = 90 * time.Second

// frozenNode freezes one pod for all gateways at once. Its kernel still accepts connections, so only a timeout or
// a health check shows that it is gone.
func frozenNode(t *testing.T, d *deployment, watches []watch) {
	const pod = 1
	awaitAll := func(when string) {
		var all sync.WaitGroup
		for _, w := range watches {
			all.Go(func() { w.awaitRightAnswers(when) })
		}
		all.Wait()
	}
	awaitAll("before a node freezes") // meanwhile the gateways find all nodes
	if err := d.Process(pod).Pause(); err != nil {
		t.Fatal(err)
	}
	d.publish(t, allBut(pod)...) // as its readiness probe would; recipes that list the nodes do not see that
	awaitAll("while a node is frozen")
	if err := d.Process(pod).Resume(); err != nil {
		t.Fatal(err)
	}
	d.AwaitCluster(d.Manifest.Token("prometheus"))
	d.publish(t, 0, 1, 2)
	awaitAll("after the node has resumed")
}

// A watch compares a gateway's answers with those that it gave while all was well.
type watch struct {
	spent  client
	denial int // the status
}

func (g *gateway) newWatch(t *testing.T) watch {
	t.Helper()
	spent := g.spentClient(t, login())
	return watch{spent, spent.send(login()).status}
}

// awaitRightAnswers waits for a round without a wrong answer. No check may hang, even before that.
func (w watch) awaitRightAnswers(when string) {
	// A balancer cannot repeat a request that it has sent to a frozen stint proxy, because the API may have got it.
	mayHang := w.spent.g.page == "proxy.md"
	if mayHang {
		w.spent.timeout = 8 * time.Second
	}
	giveUp := time.Now().Add(failoverTime)
	for err := w.round(); err != nil; err = w.round() {
		if (errors.Is(err, os.ErrDeadlineExceeded) && !mayHang) || time.Now().After(giveUp) {
			w.spent.t.Errorf("%s, %s:\n%v", w.spent.g.name, when, err)
			return
		}
	}
}

// round sends requests for four seconds, which outlasts a gateway's short memory of a failure.
func (w watch) round() error {
	wrong := make([]error, 20)
	var all sync.WaitGroup
	for i := range wrong {
		all.Go(func() { wrong[i] = w.probe() })
		time.Sleep(200 * time.Millisecond)
	}
	all.Wait()
	return errors.Join(wrong...)
}

// probe sends one request over the limit, and one within it.
func (w watch) probe() error {
	if got := w.spent.send(login()); got.passed() || got.status != w.denial {
		return errors.Join(fmt.Errorf("a spent client got %v, want %d", got, w.denial), got.err)
	}
	other := w.spent.g.newClient(w.spent.t)
	other.timeout = w.spent.timeout
	if got := other.send(login()); got.status != http.StatusOK {
		return errors.Join(fmt.Errorf("a new client got %v, want 200", got), got.err)
	}
	return nil
}
