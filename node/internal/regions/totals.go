package regions

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/ring"
)

// A region lacks the hits that were admitted before it joined, and the charges that were lost. So each node
// compares the counters of long windows that it holds with every other region, in rounds:
//
//  1. It polls all nodes (quiet.go), and goes on only if their charges are arriving promptly.
//  2. It sends its totals. The other region responds with the counters that have less.
//  3. It waits for settleTime, and polls again. By then every charge that those totals include has arrived, and
//     so has every refund that the other region had made.
//  4. It sends the same totals again, or the current ones if they are lower. The other region raises its counters.
//     Where that has had a refund or a reset that this node still lacks, this node lowers its own instead.
//
// A counter that is in use can thus stay short by its hits of settleTime, until a later round finds it idle.

// A totalsRequest has totals for counters of the receiver.
type totalsRequest struct {
	Totals []byte `json:"totals"` // see charges.EncodeTotals
	Raises bool   `json:"raises,omitempty"`
}

type totalsResponse struct {
	// Lower has the counters with fewer hits, by the positions of their totals.
	Lower map[int]table.Standing `json:"lower,omitempty"`
	// Raised and Unsettled count the counters with these results of table.Table.CompareTotal.
	Raised    int `json:"raised,omitempty"`
	Unsettled int `json:"unsettled,omitempty"`
}

// maxLacking bounds the totals that a round keeps between its two messages.
const maxLacking = 50_000

// compareTotals runs rounds until the service stops. One is due when charges may have been lost. Further ones follow
// at growing intervals, for the counters that were in use.
func (s *Service) compareTotals() {
	lastRound, pause, interval := time.Now(), heartbeatInterval, totalsInterval
	for s.sleep(pause) {
		pause = heartbeatInterval
		s.isCatchingUp.Store(s.mayHaveLost.Load() || s.mayLackHits.Load())
		if !s.isCatchingUp.Load() && time.Since(lastRound) < interval {
			continue
		}
		invites := s.mayHaveLost.Swap(false)
		all := s.pollEverywhere(poll{Invites: invites})
		s.reportObstacle(all.Obstacle)
		if all.Obstacle != "" {
			s.mayHaveLost.CompareAndSwap(false, invites)
			pause = pollPauseWith(len(s.config.Manager.LivePeers()))
			continue
		}
		s.mayLackHits.Store(false)
		r := round{service: s, unshared: all.Unshared, lacking: map[*link][]table.Total{}}
		if err := r.run(); err != nil || r.mustRepeat {
			s.mayLackHits.Store(true)
		}
		interval = min(2*interval, totalsInterval)
		if s.isCatchingUp.Swap(false) {
			interval = 2 * roundPause
		}
		lastRound, pause = time.Now(), roundPause
	}
}

// pollPauseWith returns the time between two attempts to start a round. Each attempt asks all members, and an
// obstacle can last for days. So a node with 60 peers waits ten times as long as one with six.
func pollPauseWith(peers int) time.Duration {
	return max(pollPause, pollPause*time.Duration(peers)/peersPerPollPause)
}

// sleep returns false if the service stops meanwhile.
func (s *Service) sleep(d time.Duration) bool {
	select {
	case <-s.running.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// A round compares all totals of this node once.
type round struct {
	service  *Service
	unshared charges.Classes
	// lacking has the totals that a region has less of, and excess those that it has taken back. count is the
	// number of both.
	lacking map[*link][]table.Total
	excess  []excess
	count   int
	// mustRepeat means that another round may find more.
	mustRepeat bool
}

// An excess is a total of this node, with the ends that another region has reported for it.
type excess struct {
	total      table.Total
	ends       table.Ends
	reportedAt time.Time
}

func (r *round) run() error {
	var totals []table.Total
	for p := range ring.Partitions {
		totals = append(totals, r.totalsOf(p)...)
		isLast := p == ring.Partitions-1
		if len(totals) < charges.MaxTotals && !isLast {
			continue
		}
		if err := r.findLacking(totals); err != nil {
			return err
		}
		totals = totals[:0]
		if r.count < maxLacking && !isLast {
			continue
		}
		if err := r.raise(); err != nil {
			return err
		}
	}
	return nil
}

// totalsOf returns the shared totals of a partition, if this node holds it.
func (r *round) totalsOf(partition int) []table.Total {
	n := r.service.config.Node
	totals, isOpen := n.AppendTotals(nil, partition)
	if holder := n.HolderOf(partition); !isOpen && (holder == "" || holder == n.Name()) {
		r.mustRepeat = true
	}
	return slices.DeleteFunc(totals, func(t table.Total) bool { return r.unshared.Has(&t) })
}

// findLacking is the second step of a round.
func (r *round) findLacking(totals []table.Total) error {
	for _, l := range r.service.links {
		for some := range slices.Chunk(totals, charges.MaxTotals) {
			response, err := r.send(l, some, false)
			if err != nil {
				return err
			}
			for i, t := range some {
				standing := response.Lower[i]
				t.Parts, t.Had = nil, standing.Had
				switch standing.Comparison {
				case table.Lacking:
					r.lacking[l], r.count = append(r.lacking[l], t), r.count+1
				case table.TakenBack:
					r.excess, r.count = append(r.excess, excess{t, standing.Ends, time.Now()}), r.count+1
				default:
				}
			}
		}
	}
	return nil
}

// raise is the third and the fourth step of a round.
func (r *round) raise() error {
	s := r.service
	if r.count == 0 || !s.sleep(settleTime) {
		return s.running.Err()
	}
	if all := s.pollEverywhere(poll{Raises: true}); all.Obstacle != "" {
		return errors.New(all.Obstacle)
	}
	r.takeBack()
	for l, lacking := range r.lacking {
		raised := 0
		for some := range slices.Chunk(lacking, charges.MaxTotals) {
			response, err := r.send(l, r.current(some), true)
			if err != nil {
				return err
			}
			raised += response.Raised
		}
		if raised > 0 {
			s.config.Log.Info("raised the counters that lacked hits in another region", "region", l.Name, "counters", raised)
			r.mustRepeat = true
		}
	}
	clear(r.lacking)
	r.count = 0
	return nil
}

// takeBack lowers the counters that have missed a refund or a reset.
func (r *round) takeBack() {
	s, lowered := r.service, 0
	for _, x := range r.excess {
		if x.ends.ResetAgo != 0 {
			x.ends.ResetAgo += time.Since(x.reportedAt)
		}
		if s.config.Node.TakeBack(&x.total, x.ends) {
			lowered++
		}
	}
	r.excess = nil
	if lowered > 0 {
		s.config.Log.Info("lowered the counters that had missed a refund or a reset of another region", "counters", lowered)
		s.mayHaveLost.Store(true) // the others may have later hits
	}
}

// current returns the totals of some counters, with at most as many hits as before. Those are ordered by their
// partitions.
func (r *round) current(before []table.Total) (totals []table.Total) {
	type counter struct {
		table.ID
		algorithm uint8
	}
	partition, found := -1, map[counter]table.Total{}
	for _, was := range before {
		if p := was.ID.Partition(ring.Partitions); p != partition {
			partition = p
			clear(found)
			for _, t := range r.totalsOf(p) {
				found[counter{t.ID, uint8(t.Algorithm)}] = t
			}
		}
		t := found[counter{was.ID, uint8(was.Algorithm)}]
		t.Reduce(was.Hits)
		t.Had = was.Had
		isStillLevel := t.Hits == t.Had && t.Refunded == was.Refunded // the region lacks only the sum of refunds
		if t.Hits > t.Had || (isStillLevel && t.Hits > 0) {
			totals = append(totals, t)
		}
	}
	return totals
}

func (r *round) send(l *link, totals []table.Total, raises bool) (response totalsResponse, err error) {
	if len(totals) == 0 {
		return response, nil
	}
	err = l.callJSON(r.service.running, totalsRoute, totalsRequest{charges.EncodeTotals(totals), raises}, &response, callTimeout)
	r.mustRepeat = r.mustRepeat || response.Unsettled > 0 || (raises && len(response.Lower) > 0)
	r.service.sleep(totalsPause)
	return response, err
}

// compareInRegion passes the totals of another region on to the holders of their counters.
func (s *Service) compareInRegion(from *link, q *totalsRequest) (all totalsResponse, err error) {
	totals, err := charges.DecodeTotals(q.Totals)
	if err != nil {
		return all, err
	}
	positions := map[string][]int{}
	for i := range totals {
		holder := s.config.Node.HolderOf(totals[i].ID.Partition(ring.Partitions))
		positions[holder] = append(positions[holder], i)
	}
	var mu sync.Mutex // protects all
	all.Lower = map[int]table.Standing{}
	holders := slices.Collect(maps.Keys(positions))
	wait.All(len(holders), len(holders), func(k int) {
		own := positions[holders[k]]
		some := make([]table.Total, len(own))
		for i, position := range own {
			some[i] = totals[position]
		}
		response, err := s.compareAt(holders[k], &totalsRequest{charges.EncodeTotals(some), q.Raises})
		if err != nil {
			response = totalsResponse{Unsettled: len(own)}
		}
		mu.Lock()
		defer mu.Unlock()
		all.Raised, all.Unsettled = all.Raised+response.Raised, all.Unsettled+response.Unsettled
		for i, position := range own {
			if standing, isLower := response.Lower[i]; isLower {
				all.Lower[position] = standing
			}
		}
	})
	from.traffic.raised.Add(uint64(all.Raised))
	return all, nil
}

func (s *Service) compareAt(member string, q *totalsRequest) (totalsResponse, error) {
	if member == s.config.Node.Name() {
		return s.compareHere(q)
	}
	var response memberResponse
	err := peerjson.Client(s.config.Node.Query).Query(s.running, member, peer.QueryRegions, memberQuery{Totals: q}, &response, peerjson.MaxValues)
	return response.Totals, err
}

// compareHere compares totals with the counters that this node holds.
func (s *Service) compareHere(q *totalsRequest) (totalsResponse, error) {
	totals, err := charges.DecodeTotals(q.Totals)
	r := totalsResponse{Lower: map[int]table.Standing{}}
	for i := range totals {
		switch standing := s.config.Node.CompareTotal(&totals[i], q.Raises); standing.Comparison {
		case table.Lacking, table.TakenBack:
			r.Lower[i] = standing
		case table.Raised:
			r.Raised++
		case table.Unsettled:
			r.Unsettled++
		case table.Sufficient:
		}
	}
	return r, err
}
