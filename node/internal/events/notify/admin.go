package notify

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/events/eventqueue"
	"github.com/stint-limiter/stint/node/internal/events/webhook"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/policy"
)

const (
	// testTimeout bounds all tests together, so that the operator gets a response. maxParallelTests
	// bounds the connections.
	testTimeout      = 8 * time.Second
	maxParallelTests = 32
)

// Test sends one test event to each webhook of the active policies.
func (n *Notifier) Test(ctx context.Context) []adminapi.WebhookTest {
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	var tests []adminapi.WebhookTest
	var hooks []policy.Notification
	for _, p := range n.c.Policies.All() {
		for _, to := range p.Notify() {
			tests = append(tests, adminapi.WebhookTest{Policy: p.Name, Webhook: webhook.Host(to.URL), Signed: to.SecretFile != ""})
			to.SecretFile = p.SecretPath(to.SecretFile)
			hooks = append(hooks, to)
		}
	}
	wait.All(len(tests), maxParallelTests, func(i int) {
		t, began := &tests[i], time.Now()
		m := webhook.Message{
			ID:   fmt.Sprintf("msg_test_%016x", rand.Uint64()),
			Body: eventqueue.TestBody(began, t.Policy, n.c.Self.Name),
		}
		if err := n.sender.Send(ctx, hooks[i].URL, hooks[i].SecretFile, m); err != nil {
			t.Error = err.Error()
		}
		t.MS = time.Since(began).Milliseconds()
	})
	return tests
}

// Counts returns the counters of each policy.
func (n *Notifier) Counts() (results map[string]map[string]uint64, waiting map[string]int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.machine.Counts()
}
