//go:build e2e && !race

package ledger

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// This file tests that the billing job gets through to a Lago that limits its requests or fails.

// slept returns the seconds that the last job has paused so far.
func (x *biller) slept() float64 {
	seconds, _ := strconv.ParseFloat(x.read("slept"), 64)
	return seconds
}

// behind puts a gateway before Lago. It gets the number of each request, and reports whether it has responded.
func (x *biller) behind(gateway func(n int64, w http.ResponseWriter, r *http.Request) bool) {
	var requests atomic.Int64
	x.gateway.Store(new(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !gateway(requests.Add(1), w, r) {
			x.ServeHTTP(w, r)
		}
	})))
}

func refuseIf(isRefused bool, w http.ResponseWriter, status int) bool {
	if isRefused {
		w.WriteHeader(status)
	}
	return isRefused
}

func TestTheGuidesJobGetsThroughWithManyCustomers(t *testing.T) {
	limited, flaky, dying := newBiller(t, 0), newBiller(t, 0), newBiller(t, 0)
	var served atomic.Int64
	limited.behind(func(_ int64, w http.ResponseWriter, _ *http.Request) bool {
		w.Header().Set("X-RateLimit-Reset", "1")
		return refuseIf(float64(served.Add(1)) > 50*(limited.slept()+1), w, http.StatusTooManyRequests)
	})
	flaky.behind(func(n int64, w http.ResponseWriter, _ *http.Request) bool {
		return refuseIf(n%140 == 0, w, http.StatusBadGateway)
	})
	runBusiness(t, tariffs["tokens"], []*biller{limited, flaky, dying}, func(b *business) {
		b.onDay(time.January, func() {
			for i := range 150 {
				name := fmt.Sprint("c", i)
				b.customers[name] = subscriber{"key of " + name, name}
			}
			b.inLago(func(x *biller) {
				for name := range b.customers {
					x.Subscribe(name, name)
				}
			})
			b.pushTable()
			b.callAll()
			for range 3 { // each run can ask for only 60 events, so it must go on where the last has stopped
				var lookups atomic.Int64
				dying.behind(func(_ int64, w http.ResponseWriter, r *http.Request) bool {
					return refuseIf(strings.Contains(r.URL.Path, "/events/") && lookups.Add(1) > 60, w, http.StatusBadGateway)
				})
				b.runJob(dying)
			}
			b.expectInvoices(dying, b.owed)
			b.bill()
		})
	})
}

func TestTheGuidesJobPausesAsLagoAsks(t *testing.T) {
	x := newBiller(t, 0)
	runBusiness(t, tariffs["tokens"], []*biller{x}, func(b *business) {
		b.onDay(time.January, func() {
			b.signUp("ann")
			b.callAll()
			for _, c := range []struct {
				status        int
				header, value string
				attempts      int64
				slept         float64
			}{
				{401, "Retry-After", "20", 1, 0},
				{422, "Retry-After", "", 1, 0},
				{500, "X-RateLimit-Reset", "20", 6, 1 + 2 + 4 + 8 + 16},
				{429, "Retry-After", "soon", 6, 1 + 2 + 4 + 8 + 16},
				{429, "X-RateLimit-Reset", "17", 6, 5 * 17},
				{503, "Retry-After", "18", 6, 5 * 18},
				{429, "Retry-After", time.Now().Add(time.Hour).UTC().Format(http.TimeFormat), 1, 0},
			} {
				time.Sleep(time.Duration(x.slept()*1.2) * time.Second) // as long as the last job has, and its last pause
				var attempts atomic.Int64
				x.behind(func(_ int64, w http.ResponseWriter, r *http.Request) bool {
					w.Header().Set(c.header, c.value)
					return refuseIf(r.Method == http.MethodPost && attempts.Add(1) > 0, w, c.status)
				})
				b.expectJob(fails, "Lago has not taken")
				if attempts.Load() != c.attempts || x.slept() != c.slept {
					t.Errorf("the job makes %d attempts and pauses for %v s, want %+v", attempts.Load(), x.slept(), c)
				}
			}
			x.gateway.Store(nil)
			b.expectJob(fails, "Lago has asked for a pause until")
		})
		b.at(time.Now().Add(time.Hour), func() { b.bill() })
	})
}

// loseResponses lets Lago take the next batch, and lets nothing through after that.
func (x *biller) loseResponses() {
	var isDown atomic.Bool
	x.behind(func(_ int64, w http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPost && !isDown.Swap(true) {
			x.ServeHTTP(httptest.NewRecorder(), r)
		}
		return refuseIf(isDown.Load(), w, http.StatusBadGateway)
	})
}

func TestTheGuidesJobRefundsWhatAnInterruptedRunHasSent(t *testing.T) {
	x := newBiller(t, 0)
	runBusiness(t, byHeader, []*biller{x}, func(b *business) {
		head, _, _ := strings.Cut(b.policy, "\nrules:")
		b.policy = head + "\nrules: { pro: { key: [customer], limits: 9000/1h } }"
		b.onDay(time.January, func() {
			b.signUp("ann")
			for range 2 { // as the first event of its tally, and as a later one
				b.spend(10)
				x.loseResponses()
				b.bill("Lago has not taken")
				x.gateway.Store(nil)
				b.spend(-10)
				b.bill()
				b.spend(95)
				b.bill()
			}
		})
	})
}

const release080, release090, release0100, release0110, release0120 = "4bc29363", "c3398d46", "2fbc6eb8", "1e7d7152", "55cca6e4"

// jobOf returns the path of a released commit's script.
func jobOf(t *testing.T, commit string) string {
	source, err := exec.Command("git", "show", commit+":docs/integrations/lago.py").Output()
	if err != nil {
		t.Fatalf("git show: %v; this test needs the repository's history", err)
	}
	path := filepath.Join(t.TempDir(), "released.py")
	os.WriteFile(path, source, 0o600)
	return path
}

// Each job takes over from the other, after a run that has succeeded and after one whose last response was lost.
func TestTheGuidesJobSharesItsStateWithReleasedJobs(t *testing.T) {
	for _, commit := range []string{release080, release090, release0100, release0110, release0120} {
		t.Run(commit, func(t *testing.T) { takeTurnsWithJobOf(t, commit) })
	}
}

func takeTurnsWithJobOf(t *testing.T, commit string) {
	x := newBiller(t, 0)
	released, current := jobOf(t, commit), x.script
	runBusiness(t, tariffs["tokens"], []*biller{x}, func(b *business) {
		b.onDay(time.January, func() {
			b.customers["forgiven"] = subscriber{"key of forgiven", ""}
			b.signUp("ann")
			b.callUnentered("forgiven")
			x.script = released
			b.expectJob(succeeds, "written off: 50300", "--write-off")
			b.signUp("forgiven")
			for _, script := range []string{released, current, released, current} {
				x.script = script
				b.callAll()
				b.bill()
			}
			for _, script := range []string{current, released, current} {
				b.callAll()
				x.loseResponses()
				b.bill("Lago has not taken")
				x.gateway.Store(nil)
				x.script = script
				b.callAll()
				b.bill()
			}
		})
	})
}
