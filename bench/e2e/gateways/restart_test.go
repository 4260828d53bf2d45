//go:build e2e

package gateways

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// rollingRestart restarts each pod in turn, as a StatefulSet does, and then scales down to one.
// Meanwhile every gateway must allow new clients, and deny one that has spent its limit.
func rollingRestart(t *testing.T, d *deployment, gateways []*gateway) {
	done := make(chan struct{})
	var all sync.WaitGroup
	defer all.Wait()
	defer close(done)
	for _, g := range gateways {
		spent := g.spentClient(t, login())
		all.Go(func() { sendUntil(t, done, spent) })
	}
	for pod := range d.Replicas() {
		d.publish(t, allBut(pod)...)
		d.Stop(pod)
		d.Start(pod)
		d.AwaitCluster(d.Manifest.Token("prometheus"))
		d.publish(t, 0, 1, 2)
	}
	d.publish(t, 0, 1)
	d.Stop(2)
	d.publish(t, 0)
	d.Stop(1)
	// Enough for each gateway to try every node that it knows.
	for _, g := range gateways {
		g.spentClient(t, login())
	}
}

// sendUntil sends requests of a spent client and of new clients, and stops at the first wrong result.
func sendUntil(t *testing.T, done <-chan struct{}, spent client) {
	g := spent.g
	denied := spent.send(login()).status
	for tick := time.Tick(200 * time.Millisecond); ; {
		select {
		case <-done:
			return
		case <-tick:
		}
		if got := spent.send(login()); got.passed() || got.status != denied {
			t.Errorf("%s, during a restart at %s: a spent client got %v, want %d", g.name, time.Now().Format(time.TimeOnly), got, denied)
			return
		}
		if got := g.newClient(t).send(login()); got.status != http.StatusOK {
			t.Errorf("%s, during a restart at %s: a new client got %v, want 200", g.name, time.Now().Format(time.TimeOnly), got)
			return
		}
	}
}

// outage stops the last pod. When it is back, the gateways must enforce what was spent before.
func outage(t *testing.T, d *deployment, gateways []*gateway) {
	var clients []client
	for _, g := range gateways {
		clients = append(clients, g.spentClient(t, login()))
	}
	denied := make([]int, len(clients))
	for i, c := range clients {
		denied[i] = c.send(login()).status
	}
	d.publish(t)
	d.Stop(0)
	var all sync.WaitGroup
	for _, c := range clients {
		all.Go(func() {
			got := c.send(request{target: "/login?x=1", body: "{}"})
			result := fmt.Sprintf("fails closed (%d)", got.status)
			hasSeveralErrors := c.g.row == inFrontOfProxy || c.g.program == "traefik" || c.g.program == "caddy"
			switch {
			case got.body == echo(http.MethodPost, "/login?x=1", 2):
				result = "fails open"
			case got.err != nil:
				result = "no connection"
			case hasSeveralErrors && got.status >= http.StatusInternalServerError:
				result = "fails closed" // the status depends on the proxy, and on its last health check
			}
			if !c.g.failsClosed {
				c.g.report(t, columnOutage, result, got)
			} else if got.status != http.StatusServiceUnavailable {
				t.Errorf("%s, during the outage: %v, want 503", c.g.name, got)
			}
		})
	}
	all.Wait()

	for pod := range d.Replicas() {
		d.Start(pod)
	}
	d.AwaitCluster(d.Manifest.Token("prometheus"))
	d.publish(t, 0, 1, 2)
	for i, c := range clients {
		kit.Within(t, 30*time.Second, func() error {
			got := c.send(login())
			return kit.Unless(got.status == denied[i], "%s, after the outage: a spent client got %v, want %d", c.g.name, got, denied[i])
		})
	}
}
