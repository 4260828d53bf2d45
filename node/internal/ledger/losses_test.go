//go:build e2e && !race

package ledger

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/server"
)

// This file changes the history under the billing job, within an hour that it has billed.

const (
	hasLost   = "check by hand: Stint has lost the usage of"
	mayBeLost = `check by hand: Stint may have lost usage of "customer=ann"`
)

// withBilledHour signs ann up, and bills two of her requests.
func withBilledHour(t *testing.T, f func(*business)) {
	runBusiness(t, byHeader, []*biller{newBiller(t, 0)}, func(b *business) {
		b.onDay(time.January, func() {
			b.signUp("ann")
			b.chat(2)
			b.bill()
		})
		f(b)
	})
}

// chat sends requests of ann, and enters them in the ledger.
func (b *business) chat(requests int) {
	for range requests {
		b.place(b.proxyAddress(), "ann", orders["priced"])()
		b.owed[inJanuary("ann")] += atSmallPrices
	}
}

// soon runs the cluster again two minutes later, with its policy.
func (b *business) soon(f func()) {
	b.at(time.Now().Add(2*time.Minute), func() {
		b.pushTable()
		f()
	})
}

func (b *business) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *business) loseDisks() { b.must(os.RemoveAll(b.dataOf(""))) }

func (b *business) loseState() { b.must(os.Remove(filepath.Join(b.billers[0].dir, "lago.db"))) }

// copyDisks copies the data of the stopped nodes.
func (b *business) copyDisks() (restore func()) {
	copied := b.t.TempDir()
	b.must(os.CopyFS(copied, os.DirFS(b.dataOf(""))))
	return func() {
		b.loseDisks()
		b.must(os.CopyFS(b.dataOf(""), os.DirFS(copied)))
	}
}

// backUp does as the guide says, with the running nodes.
func (b *business) backUp() (restore func()) {
	archives := map[string][]byte{}
	for _, n := range b.nodes {
		response := b.send("GET", n.address(server.DefaultPort+server.AdminOffset)+"/v1/backup", "", nil)
		archive, err := io.ReadAll(response.Body)
		b.must(errors.Join(err, response.Body.Close()))
		archives[n.Name()] = archive
	}
	return func() {
		b.loseDisks()
		for name, archive := range archives {
			b.must(os.MkdirAll(b.dataOf(name), 0o700))
			files := tar.NewReader(bytes.NewReader(archive))
			for file, err := files.Next(); !errors.Is(err, io.EOF); file, err = files.Next() {
				b.must(err)
				content, _ := io.ReadAll(files)
				b.must(os.WriteFile(filepath.Join(b.dataOf(name), file.Name), content, 0o600))
			}
		}
	}
}

func (b *business) acceptAllGaps() {
	var report adminapi.History
	b.must(json.Unmarshal(b.usage("since=2000-01-01"), &report))
	for _, gap := range report.Gaps {
		b.put(b.nodes[0], "/v1/usage/gaps", fields{"key": gap.ID})
	}
}

// spend is a program's check for ann. Negative hits are a refund.
func (b *business) spend(hits int64) {
	attributes := fields{"method": "POST", "path": "/", "customer": "ann"}
	b.must(b.poster(b.nodes[0])("/v1/check", fields{"checks": []any{fields{"policy": "budget", "attributes": attributes, "hits": hits}}}, new(any)))
	b.owed[inJanuary("ann")] += hits
}

// Only the runs and the readings in lago.db show that Stint has lost something. One job stores them, and the other needs them.
func TestTheGuidesJobSharesItsRunsWithTheReleasedJob(t *testing.T) {
	for name, isUpgrade := range map[string]bool{"upgrade": true, "rollback": false} {
		t.Run(name, func(t *testing.T) {
			x := newBiller(t, 0)
			before, after := jobOf(t, release0100), x.script
			if !isUpgrade {
				before, after = after, before
			}
			runBusiness(t, byHeader, []*biller{x}, func(b *business) {
				x.script = before
				b.onDay(time.January, func() {
					b.signUp("ann")
					b.chat(2)
					b.bill()
				})
				b.loseDisks()
				x.script = after
				b.soon(func() {
					b.chat(1)
					b.bill(hasLost)
					b.expectJob(succeeds, "kept: 25550 hits under spend")
				})
			})
		})
	}
}

func TestTheGuidesJobSendsWhatIsNewAfterALostDisk(t *testing.T) {
	withBilledHour(t, func(b *business) {
		findDisks := b.copyDisks()
		b.loseDisks()
		b.soon(func() {
			b.chat(1)
			b.bill(hasLost)
			b.expectJob(succeeds, "kept: 25550 hits under spend")
			b.chat(2)
			b.bill()
		})
		findDisks() // which loses the last three requests, and brings the first two back
		b.soon(func() {
			b.chat(1)
			b.bill(hasLost)
		})
	})
}

func TestTheGuidesJobSendsWhatIsNewAfterARestore(t *testing.T) {
	withBilledHour(t, func(b *business) {
		var restore func()
		b.soon(func() {
			restore = b.backUp()
			time.Sleep(2 * time.Minute)
			b.chat(4)
			b.bill()
		})
		restore()
		b.soon(func() {
			b.acceptAllGaps()
			b.chat(3)
			b.bill()
			b.chat(3)
			b.bill()
		})
	})
}

// Such a copy gives no gap.
func TestTheGuidesJobTellsTheCopyOfAStoppedClusterFromARefund(t *testing.T) {
	runBusiness(t, byHeader, []*biller{newBiller(t, 0)}, func(b *business) {
		head, _, _ := strings.Cut(b.policy, "\nrules:")
		b.policy = head + "\nrules: { pro: { key: [customer], limits: 9000/1h } }"
		b.onDay(time.January, func() {
			b.signUp("ann")
			b.spend(100)
			b.bill()
		})
		restore := b.copyDisks()
		b.soon(func() {
			b.spend(-30) // after a restart, which loses nothing
			b.bill()
			b.spend(500)
			b.bill()
			b.spend(-40)
			b.bill()
		})
		restore()
		b.soon(func() {
			b.spend(-7)
			b.bill(hasLost)
			b.spend(-9)
			b.bill()
		})
	})
}

func TestTheGuidesJobNamesACustomerWhoseNewHitsMayBeOld(t *testing.T) {
	withBilledHour(t, func(b *business) {
		b.loseDisks()
		b.at(time.Now(), func() { // in the minute of the last run
			b.pushTable()
			b.place(b.proxyAddress(), "ann", orders["priced"])()
			b.bill(hasLost, mayBeLost)
			b.chat(1)
			b.bill()
		})
	})
}

func TestTheGuidesJobTakesNothingBackIfItsStateIsLostToo(t *testing.T) {
	for _, requests := range []int{1, 2} { // the second event looks just like the first
		withBilledHour(t, func(b *business) {
			b.loseDisks()
			b.loseState()
			b.soon(func() {
				b.chat(requests)
				b.owed[inJanuary("ann")] = 2 * atSmallPrices
				b.bill(mayBeLost)
				b.chat(1)
				b.bill()
			})
		})
	}
}

func TestTheGuidesJobRefundsNothingForADamagedFile(t *testing.T) {
	withBilledHour(t, func(b *business) {
		files, _ := filepath.Glob(filepath.Join(b.dataOf("*"), "*.usage"))
		for _, file := range files {
			b.must(os.Truncate(file, 0))
		}
		b.soon(func() {
			b.chat(1)
			b.bill(`"n0": its usage file was damaged`, `"n1": its usage file was damaged`)
			b.loseState()
			b.bill(`"n0": its usage file was damaged`, `"n1": its usage file was damaged`, mayBeLost)
		})
	})
}
