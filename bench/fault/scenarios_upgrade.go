package fault

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// Clusters with two builds: the released one (proc.Released) and the one under test. A rolling
// upgrade or a rollback runs both for a while. Each intermediate state is held until all replicas
// are complete.

func upgrade(s *Harness) {
	s.setOverrides()
	s.pushForTeams()
	s.replaceAll(s.Binary)
	s.rotateSecret()
}

func upgradeAndRollBack(s *Harness) {
	s.setOverrides()
	s.pushForTeams()
	s.replaceAll(s.Binary)
	s.replaceAll(s.Old)
}

func upgradeData(s *Harness) {
	for _, n := range s.cluster.Nodes {
		n.Binary = s.Binary
	}
	data(s)
}

func (s *Harness) replaceAll(binary string) {
	s.sleep(2 * time.Second)
	for i := range s.row.Nodes {
		s.replace(s.node(i), binary)
		s.rest(6, 2)
	}
}

// replace restarts a node with another build, under load.
func (s *Harness) replace(n *proc.Node, binary string) {
	s.leave(n)
	n.Binary = binary
	s.restart(n)
	s.serve(n)
	s.agree()
	if s.hook != nil {
		s.checkOverrides()
		s.checkPushes()
	}
	s.settle()
}

// killMixed kills one node of each build, whose replicas the other build has.
func killMixed(s *Harness) {
	s.warmUp()
	s.replace(s.node(0), s.Binary)
	s.replace(s.node(1), s.Binary)
	for _, i := range []int{0, 2} {
		s.idle()
		s.kill(s.node(i))
		s.Load.Resume()
		s.agree()
		s.settle()
	}
	s.sleep(time.Second)
}

// State other than counters: an override, a block, pushes, webhook events and secrets. The scenario checks
// that it stays active on all nodes.

// prepareOperatorState gives the nodes a webhook for denied keys, and secrets.
func prepareOperatorState(s *Harness) {
	s.hook = newWebhook()
	s.later(s.awaitEvents)
	s.withPolicy(fmt.Sprintf("notify: [{ url: %q, at: [denied] }]\n", s.hook.URL))
	s.flags = append(s.flags, "--notify-private")
	for i := range s.row.Nodes {
		s.writeSecrets("n"+strconv.Itoa(i), firstSecret, "")
	}
	s.flags = append(s.flags, "--secret-file", "DIR.secret", "--accept-secret-file", "DIR.accept")
}

// A webhook counts the events that it receives.
type webhook struct {
	*httptest.Server

	mu     sync.Mutex
	events map[string]int // count by key
}

func newWebhook() *webhook {
	w := &webhook{events: map[string]int{}}
	w.Server = httptest.NewServer(http.HandlerFunc(w.take))
	return w
}

func (w *webhook) take(rw http.ResponseWriter, r *http.Request) {
	var event struct{ Data struct{ Key string } }
	if err := json.NewDecoder(io.LimitReader(r.Body, 1<<20)).Decode(&event); err != nil {
		http.Error(rw, err.Error(), http.StatusBadRequest)
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events[event.Data.Key]++
}

// verify returns an error unless there was exactly one event for each key.
func (w *webhook) verify(keys []*Key) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, k := range keys {
		if n := w.events[k.storedName()]; n != 1 {
			return fmt.Errorf("%d webhook events for the denial of %s, want 1", n, k.Name)
		}
	}
	return nil
}

// awaitEvents waits until the webhook has one event for each key, since all keys are exhausted.
func (s *Harness) awaitEvents() {
	if err := s.within(15*time.Second, func() error { return s.hook.verify(s.Keys) }); err != nil {
		s.row.fail("%v", err)
		return
	}
	s.row.check(true, "overrides, a block and pushes active, %d webhook events", len(s.Keys))
}

const (
	favoured = "favoured" // has overrideLimit instead of the policy's limit
	banned   = "banned"

	overrideLimit = 17
)

// setOverrides overrides one caller's limit, and blocks another caller.
func (s *Harness) setOverrides() {
	admin := "http://" + s.node(0).Admin()
	limits := []string{fmt.Sprint(overrideLimit, "/1h")}
	override := map[string]any{"key": "caller=" + favoured, "limits": limits, "keep_others": false} // the rules have several windows
	try.To(proc.Call(s.ctx, http.MethodPut, admin+"/v1/overrides", override, nil))
	try.To(proc.Call(s.ctx, http.MethodPut, admin+"/v1/blocks", map[string]any{"key": "caller=" + banned}, nil))
}

// checkOverrides fails the row if a node does not enforce what setOverrides set, or cannot parse
// the others' messages.
func (s *Harness) checkOverrides() {
	of := func(caller string) map[string]string {
		return map[string]string{"method": "GET", "path": "/0", "caller": caller}
	}
	for _, n := range s.cluster.Running() {
		decisions, err := proc.Check(s.ctx, n.Checks(), wire.Check{Attributes: of(favoured), Hits: new(int64)},
			wire.Check{Attributes: of(banned)})
		s.row.failIf(err != nil || decisions[0].Limit != overrideLimit || decisions[1].Allowed,
			"%s does not enforce the override and the block: %+v, %v", n.Name, decisions, err)
		for _, odd := range []string{"understand", "unknown kind", "is incompatible", "unknown message type"} {
			s.row.failIf(strings.Contains(n.Tail(200), odd), "the log of %s has %q", n.Name, odd)
		}
	}
}

const (
	firstSecret = "the secret that the cluster begins with"
	nextSecret  = "the secret that takes its place"
)

// writeSecrets writes the secret that a node sends with, and the one that it accepts too.
func (s *Harness) writeSecrets(node, sends, accepts string) {
	data := filepath.Join(s.group.Dir, node+"-data")
	try.To(errors.Join(os.WriteFile(data+".secret", []byte(sends), 0o600), os.WriteFile(data+".accept", []byte(accepts), 0o600)))
}

// rotateSecret rotates the cluster secret as docs/guides/security.md describes. Then it restarts a node,
// which must join with the new secret.
func (s *Harness) rotateSecret() {
	for i, round := range []struct{ what, sends, accepts string }{
		{"accept the new secret", firstSecret, nextSecret},
		{"send with the new secret", nextSecret, firstSecret},
		{"drop the old secret", nextSecret, ""},
	} {
		for _, n := range s.cluster.Nodes {
			s.Step(n.Name + ": " + round.what)
			s.writeSecrets(n.Name, round.sends, round.accepts)
			try.To(syscall.Kill(n.PID(), syscall.SIGHUP))
			try.To(s.within(proc.StartTimeout, func() error {
				log, err := os.ReadFile(n.Log)
				if changes := bytes.Count(log, []byte("cluster secret changed")); err == nil && changes != i+1 {
					err = fmt.Errorf("%s has changed its secrets %d times, want %d", n.Name, changes, i+1)
				}
				return err
			}))
			s.rest(3, 0.5)
		}
	}
	s.agree()
	s.replace(s.node(0), s.Binary)
}
