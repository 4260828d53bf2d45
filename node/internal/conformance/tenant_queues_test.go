package conformance

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/conformance/model"
)

// The model does not predict a queue under a fair limit, so this test checks the manual's promise
// directly: each tenant has its own queue, and a tenant without usage passes if the limit has room.
func TestANewTenantDoesNotWaitBehindALoudOne(t *testing.T) {
	algorithms := []model.Algorithm{model.SlidingWindow, model.FixedWindow, model.FirstHitWindow, model.TokenBucket}
	contended := 0
	withClusters(t, startTime(*firstSeed), func(clusters []*cluster) {
		for seed := *firstSeed; seed < *firstSeed+uint64(min(max(*policyCount/30, 4), 100)); seed++ {
			random := rand.New(rand.NewPCG(seed, 2))
			limit := model.Limit{Count: 8 + random.Int64N(5), Window: time.Second, Algorithm: algorithms[seed%4]}
			p := &model.Policy{Name: fmt.Sprintf("p%d", seed), Rules: []model.Rule{
				{Name: "all", Key: model.Key{model.Everyone}, Limits: []model.Limit{limit}, Fair: &model.Fair{By: "ip"}, Delay: 2 * time.Second},
			}}
			via := []model.Integration{model.Proxy, model.Middleware}[random.IntN(2)]
			for _, c := range clusters[:2] {
				wasContended, err := sendBehindLoudTenant(c, p, via, random.IntN(len(c.nodes)))
				if err != nil {
					t.Errorf("%s, %s: %v\n\n%s", c.name, via, err, p.YAML())
				}
				if wasContended {
					contended++
				}
			}
		}
	})
	if contended == 0 {
		t.Error("no loud tenant waited while the limit had room, want some")
	}
}

// sendBehindLoudTenant sends, at one instant, a request of a quiet tenant, a whole limit of a loud
// one, and a request of a newcomer. wasContended reports that the loud tenant had to wait although
// the limit had room, so that the newcomer had to pass it.
func sendBehindLoudTenant(c *cluster, p *model.Policy, via model.Integration, nodeIndex int) (wasContended bool, err error) {
	if err := c.push(*p); err != nil {
		return false, err
	}
	r := &run{policy: p}
	var exchanges []*exchange
	defer func() {
		for _, e := range exchanges {
			<-e.done
		}
	}()
	var passed, waiting int64
	passesAtOnce := func(tenant byte) bool {
		send := plainSend()
		send.Via, send.Request.Peer = via, netip.AddrFrom4([4]byte{203, 0, 113, tenant})
		e := r.begin(c.node(nodeIndex), &send, nil)
		exchanges = append(exchanges, e)
		close(e.released)
		synctest.Wait()
		select {
		case <-e.decided:
			return e.reachedAPI
		default:
			waiting++
			return false
		}
	}
	const quiet, loud, newcomer = 1, 2, 3
	size := p.Rules[0].Limits[0].Size()
	if !passesAtOnce(quiet) {
		return false, fmt.Errorf("the first request did not pass at once")
	}
	for range size {
		if passesAtOnce(loud) {
			passed++
		}
	}
	remaining, ahead := size-1-passed, waiting
	if remaining > 0 && !passesAtOnce(newcomer) {
		return true, fmt.Errorf("a new tenant did not pass at once, with %d hits remaining and %d requests of a loud tenant waiting", remaining, ahead)
	}
	return remaining > 0 && ahead > 0, nil
}
