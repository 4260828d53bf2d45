//go:build !race

package ledger

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestANodeThatCannotPassOnCostsDoesNotGiveWay(t *testing.T) {
	t.Parallel()
	runStopping(t, 1, func(s *stopping) {
		// The test of the disk fails, as on a full volume.
		if err := os.MkdirAll(filepath.Join(s.dataOf("n0"), "n0.room", "obstacle"), 0o700); err != nil {
			t.Fatal(err)
		}
		s.stream(s.proxyOf(0), "ann", 25*time.Second, true)
		old := s.nodes[0]
		s.streams.Go(func() { _ = old.Stop(5 * time.Second) })
		time.Sleep(time.Second)
		s.start(0)
		s.waitReady()
		s.expectCounter(0, "ann", wholeStream)
		s.streams.Wait()
	})
}

func TestAStopEndsSoonAfterItsReplacementHasGone(t *testing.T) {
	t.Parallel()
	const goneAfter, loneOvertime = time.Minute, 30 * time.Second
	for replacement, nodes := range map[string]int{"successor": 1, "peer": 2} {
		runStopping(t, nodes, func(s *stopping) {
			s.push(stopLawPolicy)
			time.Sleep(time.Second)
			s.streams.Go(func() { s.request(http.MethodPost, "http://"+s.proxyOf(0)+"/polls?for=3m", "ann") })
			time.Sleep(time.Second)
			old, began := s.nodes[0], time.Now()
			old.close = func() error { return nil }
			s.streams.Go(func() {
				if replacement == "successor" {
					s.start(0)
				}
				time.Sleep(goneAfter - time.Since(began))
				s.terminate(nodes - 1)
			})
			_ = old.Stop(5 * time.Second)
			if took := time.Since(began) - goneAfter; took < loneOvertime || took > loneOvertime+supervisorsKill {
				t.Errorf("the stop has ended %v after the signal to its %s, want that one's drain and %v", took, replacement, loneOvertime)
			}
			s.streams.Wait()
		})
	}
}

func TestAStopOutlastsTheRestartOfItsOnlyPeer(t *testing.T) {
	t.Parallel()
	runStopping(t, 2, func(s *stopping) {
		s.push(stopLawPolicy)
		time.Sleep(time.Second)
		s.streams.Go(func() {
			_, body := s.request(http.MethodPost, "http://"+s.proxyOf(0)+"/polls?for=2m", "ann")
			if !strings.Contains(body, "message_stop") {
				t.Errorf("the stream was cut: %q", body)
			}
		})
		time.Sleep(time.Second)
		s.streams.Go(func() { s.terminate(0) })
		time.Sleep(20 * time.Second)
		s.terminate(1)
		s.start(1)
		s.streams.Wait()
	})
}
