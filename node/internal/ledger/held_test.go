//go:build e2e && !race

package ledger

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// This file tests what the billing job does with the hits that it cannot send at once.

// expectJob runs the first biller's job, which must print a text.
func (b *business) expectJob(wantSuccess bool, want string, flags ...string) {
	b.t.Helper()
	time.Sleep(time.Second)
	b.billers[0].SetTime(time.Now())
	if out, err := b.runJob(b.billers[0], flags...); (err == nil) != wantSuccess || !strings.Contains(out, want) {
		b.t.Errorf("the job with %q returns %v and prints %q; want %q, and success: %v", flags, err, out, want, wantSuccess)
	}
}

const succeeds, fails = true, false

func TestTheGuidesJobHoldsHitsUntilTheOperatorDecides(t *testing.T) {
	x := newBiller(t, 0, billEstimates) // which does not cover a missing price
	runBusiness(t, byHeader, []*biller{x}, func(b *business) {
		const ofAnn, ofBob, ofCy = `held back: 153300 hits of "customer=ann"`, `held back: 153300 hits of "customer=bob"`, `"customer=cy"`
		b.onDay(time.January, func() {
			b.signUp("ann", "bob", "cy")
			for name := range b.customers {
				b.place(b.proxyAddress(), name, orders["dated"])()
				b.place(b.proxyAddress(), name, orders["priced"])()
				b.owed[inJanuary(name)] = atSmallPrices
			}
			b.expectJob(fails, "sent: 38325 hits in 3 events")
			b.bill(ofAnn, ofBob, ofCy)
		})
		b.onDay(time.February, func() {
			b.bill(ofAnn, ofBob, ofCy)
			b.expectJob(fails, `nothing is open for "ann"`, "--bill-held", "ann")
			b.expectJob(fails, "sent: 153300 hits", "--bill-held", "customer=ann")
			b.owed[inFebruary("ann")] = b.answered
			b.bill(ofBob, ofCy)

			os.Remove(filepath.Join(x.dir, "lago.db"))
			b.bill(ofBob, ofCy)

			b.expectJob(fails, `written off: 153300 hits of "customer=bob"`, "--write-off-key", "customer=bob")
			b.bill(ofCy)
			b.place(b.proxyAddress(), "bob", orders["dated"])()
			b.bill(ofBob, ofCy)
		})
	})
}

// A step is an order, the loss of the state, or a run of a job. A run has its flag, and the sum of the invoice after it.
func TestTheGuidesJobKeepsADecisionUnderAnyLaterFlag(t *testing.T) {
	const estimate, exact, assumed = 100_001, atSmallPrices, 153_300
	const plain, held, writeOff, lose = "--skip=nothing", "--bill-held=customer=ann", "--write-off", "lose"
	type run struct {
		flag     string
		invoiced int64
	}
	type runOf080 run
	released := jobOf(t, release080)
	for name, steps := range map[string][]any{
		"billed as held": {
			run{held, estimate}, run{billEstimates, estimate}, "dated", run{billEstimates, estimate}, lose, run{billEstimates, estimate},
			"uncounted", run{billEstimates, 2 * estimate}, run{held, 2*estimate + assumed},
		},
		"written off": {run{writeOff, 0}, run{billEstimates, 0}, lose, run{billEstimates, 0}, "uncounted", run{billEstimates, estimate}},
		"billed as an estimate": {
			run{plain, 0}, run{billEstimates, estimate}, "priced", "uncounted", run{plain, estimate + exact},
			lose, run{plain, estimate + exact}, run{held, 2*estimate + exact},
		},
		"billed by 0.8.0": {
			"dated", runOf080{billEstimates, estimate + assumed}, run{plain, estimate + assumed}, run{held, estimate + assumed},
			"uncounted", run{billEstimates, 2*estimate + assumed}, runOf080{billEstimates, 2*estimate + assumed},
		},
		"left out by 0.8.0": {"priced", runOf080{plain, exact}, run{plain, exact}, run{billEstimates, exact + estimate}},
	} {
		t.Run(name, func(t *testing.T) {
			x := newBiller(t, 0)
			current := x.script
			runBusiness(t, byHeader, []*biller{x}, func(b *business) {
				expect := func(step int, script string, want run) {
					x.script = script
					b.inLago(func(x *biller) {
						out, _ := b.runJob(x, want.flag)
						if got := x.Invoices()[inJanuary("ann")]; got != want.invoiced || strings.Contains(out, "Traceback") {
							t.Errorf("step %d prints %q and leaves an invoice of %d, want %+v", step, out, got, want)
						}
					})
				}
				b.onDay(time.January, func() {
					b.signUp("ann")
					b.place(b.proxyAddress(), "ann", orders["uncounted"])()
					for i, step := range steps {
						switch step := step.(type) {
						case run:
							expect(i, current, step)
						case runOf080:
							expect(i, released, run(step))
						case string:
							if step == lose {
								os.Remove(filepath.Join(x.dir, "lago.db"))
							} else {
								b.place(b.proxyAddress(), "ann", orders[step])()
							}
						}
					}
				})
			})
		})
	}
}

func TestTheGuidesJobFindsTheAssumedCostsThatTheJobOf080HasLeftOut(t *testing.T) {
	x := newBiller(t, 0)
	current := x.script
	x.script = jobOf(t, release080)
	runBusiness(t, byHeader, []*biller{x}, func(b *business) {
		b.onDay(time.January, func() {
			b.signUp("ann")
			for _, name := range []string{"ann", "bob"} {
				b.place(b.proxyAddress(), name, orders["dated"])()
				b.place(b.proxyAddress(), name, orders["priced"])()
			}
			b.owed[inJanuary("ann")] = atSmallPrices
			b.inLago(func(x *biller) { _, _ = b.runJob(x, "--write-off") }) // bob is invoiced by hand
			b.signUp("bob")
		})
		b.at(time.Now().Add(6*time.Hour), func() {
			b.bill() // it will not read that hour again
			x.script = current
			const ofAnn, ofBob = `held back: 153300 hits of "customer=ann"`, `held back: 153300 hits of "customer=bob"`
			b.bill(ofAnn, ofBob)
			b.expectJob(fails, "sent: 153300 hits", "--bill-held", "customer=ann")
			b.owed[inJanuary("ann")] += b.answered
			b.bill(ofBob)
		})
	})
}

func TestTheGuidesJobHoldsNothingOfARefundedReservation(t *testing.T) {
	runBusiness(t, byHeader, []*biller{newBiller(t, 0)}, func(b *business) {
		check := func(hits int) {
			attributes := fields{"method": "POST", "path": chatPath, "customer": "ann"}
			in := fields{"checks": []any{fields{"policy": "budget", "attributes": attributes, "hits": hits}}}
			if err := b.poster(b.nodes[0])("/v1/check", in, new(any)); err != nil {
				t.Error(err)
			}
		}
		b.onDay(time.January, func() {
			b.signUp("ann")
			check(1)
			b.bill("sees no response")
		})
		b.at(time.Now().Add(time.Hour), func() {
			check(-1)
			b.expectJob(succeeds, "sent: 0 hits in 0 events")
		})
	})
}

func TestTheGuidesJobFailsIfNoHitHasACustomer(t *testing.T) {
	runBusiness(t, byHeader, []*biller{newBiller(t, 0)}, func(b *business) {
		b.policy = strings.Replace(b.policy, "\nrules:\n", "\nrules:\n  flood: { limits: 600/1m }\n", 1)
		b.onDay(time.January, func() {
			b.signUp("ann")
			b.bill()
			b.place(b.proxyAddress(), "", orders["priced"])()
			b.expectJob(succeeds, "no customer: 12775 hits under spend") // a smoke test
			for range 20 {
				b.place(b.proxyAddress(), "", orders["priced"])()
			}
			b.bill("no customer: 268275 hits under spend")
			b.expectJob(succeeds, "no customer: 21 hits under flood", "--skip=spend") // Lago has no price for it
			b.place(b.proxyAddress(), "ann", orders["priced"])()
			b.expectJob(succeeds, "no customer: 268275 hits under spend")
		})
	})
}

func TestTheGuidesJobTellsAQuietNightFromLostCustomers(t *testing.T) {
	runBusiness(t, byHeader, []*biller{newBiller(t, 0)}, func(b *business) {
		send := func(customer string) { b.place(b.proxyAddress(), customer, orders["priced"])() }
		b.onDay(time.January, func() {
			b.signUp("ann")
			b.bill()
			for range 4 {
				send("ann")
				b.owed[inJanuary("ann")] += atSmallPrices
			}
			b.bill()
		})
		b.at(time.Now().Add(6*time.Hour), func() {
			b.bill()
			send("")
			b.expectJob(succeeds, "no customer: 12775 hits under spend")
			send("")
			b.bill("and that is all of them")
		})
	})
}

func TestTheGuidesJobInvoicesACustomerWhoseRowArrivesLate(t *testing.T) {
	x := newBiller(t, 0)
	runBusiness(t, byHeader, []*biller{x}, func(b *business) {
		b.onDay(time.January, func() {
			b.signUp("leaves")
			b.place(b.proxyAddress(), "leaves", orders["priced"])()
			b.owed[inJanuary("leaves")] = atSmallPrices
			b.signUp("stays")
			delete(b.customers, "leaves")
			b.pushTable()
			for _, name := range []string{"soon", "later", "free", "leaves"} {
				b.place(b.proxyAddress(), name, orders["priced"])()
			}
			b.bill("=soon", "=later", "=free", "=leaves")
			b.customers["free"] = subscriber{"a key", "none"}
			b.signUp("soon")
			b.owed[inJanuary("soon")] = atSmallPrices
			b.bill("=later", "=leaves")
		})
		b.at(time.Now().Add(72*time.Hour), func() {
			b.bill("=later", "=leaves")
			b.signUp("later")
			b.owed[inJanuary("later")] = atSmallPrices
			b.bill("=leaves")

			os.Remove(filepath.Join(x.dir, "lago.db"))
			b.subscribe("later", "another")
			b.pushTable()
			b.bill("=leaves")
		})
	})
}

// Usage has the keyed hash of an API key, and the table its plain hash. Only a request connects the two.
func TestTheGuidesJobInvoicesAnAPIKeyAfterItsNextRequest(t *testing.T) {
	runBusiness(t, tariffs["tokens"], []*biller{newBiller(t, 0)}, func(b *business) {
		b.onDay(time.January, func() {
			b.signUp("ann")
			b.subscribe("bob", "bob")
			b.callUnentered("bob")
			b.bill("it had no subscription")
			b.pushTable()
			b.call("bob", "", 2*b.answered)()
			b.bill()
		})
	})
}
