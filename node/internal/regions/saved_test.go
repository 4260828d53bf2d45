package regions

import (
	"bytes"
	"os"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
)

// queueInCut leaves a member with 1 hit that the other region has applied, 10 in flight that it lacks, and 100 queued.
func (m *member) queueInCut(limit string) {
	m.w.run(on(chargesRoute, func(ctx *fasthttp.RequestCtx, handle fasthttp.RequestHandler) {
		loseResponse(ctx, handle)
		time.Sleep(time.Second)
	}), 0)
	m.spend("k", limit, 1)
	time.Sleep(sendInterval * 3 / 2)
	m.w.run(cut, 0)
	m.spend("k", limit, 10)
	time.Sleep(maxLag + time.Second)
	m.spend("k", limit, 100)
}

func TestAStoppingNodeSendsItsCharges(t *testing.T) {
	whenJoined(t, func(w *world, eu, us *member) {
		w.run(cut, 1500*time.Millisecond)
		eu.spend("k", rate, 5)
		w.run(delay(100*time.Millisecond), 0)
		eu.stop()
		us.wantSpent("k", rate, 5)
		w.wantLogged(0, "charges for other regions")
	})
}

func TestAStoppingNodeHandsOverItsQueue(t *testing.T) {
	for logged, isSilent := range map[string]func([]byte) bool{
		`handed over the charges for other regions" charges=3 member=d`: nil,
		`may be lost" charges=3 member=d`:                               func(query []byte) bool { return bytes.Contains(query, []byte("unsent")) },
	} {
		whenJoined(t, func(w *world, eu, us *member) {
			w.eu.start("b").service.HandOver(0)
			w.eu.start("c")
			heir := w.eu.start("d")
			w.eu.start("e")
			w.change(func() { w.eu.withoutRegions, w.eu.isSilent = "c", isSilent })
			eu.queueInCut(rate)
			began := time.Now()
			eu.stop()
			if took := time.Since(began); took > time.Second {
				w.Errorf("HandOver has waited %v for a region that is away", took)
			}
			w.run(nil, 3*time.Second)
			us.wantSpent("k", rate, 111)
			w.wantLogged(1, logged)
			w.wantLogged(0, "are lost")
			if err := heir.service.adopt([]savedBlock{{Region: "ap"}}); err == nil {
				w.Error("a member has taken a block for a region that it does not know")
			}
		})
	}
}

func TestTheLastNodeSavesItsQueue(t *testing.T) {
	inWorld(t, func(w *world) {
		w.eu.data = w.TempDir()
		eu, us := w.eu.start("a"), w.us.start("a")
		time.Sleep(time.Second)
		eu.queueInCut(quota)
		eu.stop()
		w.wantLogged(1, `saved the charges for other regions" charges=3`)
		w.wantLogged(0, "cannot restore")
		// Neither a region that was removed nor a damaged line costs the other blocks.
		saved := must(os.ReadFile(eu.service.path()))
		text := `{"region":"us"}` + "\n" + string(bytes.ReplaceAll(saved, []byte(`"us"`), []byte(`"ap"`))) + string(saved) + "{"
		if err := os.WriteFile(eu.service.path(), []byte(text), 0o600); err != nil {
			w.Fatal(err)
		}
		for range 2 { // the second run must find nothing
			eu = w.eu.start("a")
			w.run(nil, 2*time.Second)
			us.wantSpent("k", quota, 111)
			eu.crash()
		}
		w.wantLogged(2, "cannot restore")
	})
}

func TestAQueueWithoutDataIsLost(t *testing.T) {
	whenJoined(t, func(w *world, eu, _ *member) {
		eu.queueInCut(rate)
		eu.stop()
		w.wantLogged(1, `are lost" charges=3 error="the node keeps its state only in memory"`)
		w.wantLogged(0, "saved the charges")
	})
}

func TestSavedChargesThatTotalsHaveConveyedAreDropped(t *testing.T) {
	inWorld(t, func(w *world) {
		w.eu.data = w.TempDir()
		eu, us := w.eu.start("b"), w.us.start("a")
		time.Sleep(time.Second)
		eu.queueInCut(quota)
		eu.spend("k", rate, 5)
		eu.stop()
		w.eu.start("a")
		w.run(nil, 12*time.Second)
		us.wantSpent("k", quota, 111)
		w.change(func() {
			w.eu.isSilent = func([]byte) bool { // the links must not be quicker than the answer
				time.Sleep(time.Second)
				return false
			}
		})
		w.eu.start("b")
		time.Sleep(3 * time.Second)
		us.wantSpent("k", quota, 111)
		us.wantSpent("k", rate, 5)
	})
}
