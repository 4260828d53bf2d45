package regions

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/regions/charges"
)

const (
	// sendInterval is how often a node sends what it has admitted.
	sendInterval = 100 * time.Millisecond
	// heartbeatInterval is how often an idle link sends an empty block.
	heartbeatInterval = time.Second
	// callTimeout bounds a call with a small message. It covers a new connection at a round trip of
	// 300 ms, a lost packet and applyTimeout.
	callTimeout = 4 * time.Second
	// largeCallTimeout bounds a call that may carry pushed policies, or wait for their preflight.
	largeCallTimeout = 12 * time.Second
	// applyTimeout is how long the holders may take for a block.
	applyTimeout = 1500 * time.Millisecond
	// surveyTimeout is how long a first join waits for a third region. It is a part of callTimeout.
	surveyTimeout = 1500 * time.Millisecond
	// secondLookAfter is how long it takes until all nodes of a region know of a merge that one has begun.
	secondLookAfter = callTimeout
	// maxRetryPause is the longest time between two attempts to reach a region.
	maxRetryPause = time.Second
	// syncPause is the time between two comparisons of records. It is idleSyncPause after one that has
	// found a difference and could not remove it.
	syncPause, idleSyncPause = time.Second, 10 * time.Second
	// catchUpTime is how long refunds wait after a link has come up. Meanwhile the other nodes send the
	// hits that they have queued.
	catchUpTime = 3 * time.Second
	// expireInterval is how often a queue that waits is searched for expired sums.
	expireInterval = 10 * time.Second
	// compareInterval is how often a node compares its rules with those of another region.
	compareInterval = 10 * time.Second
	// totalsInterval is how often a node compares its totals if nothing suggests that charges were lost.
	totalsInterval = 10 * time.Minute
	// roundPause is the least time between two such rounds, and pollPause that between two attempts to start one.
	roundPause, pollPause = 10 * time.Second, 2 * time.Second
	// peersPerPollPause is how many members of its region a node asks in each pollPause, on average.
	peersPerPollPause = 6
	// totalsPause follows each message with totals, so that a round takes little of the CPU.
	totalsPause = 20 * time.Millisecond
	// promptLag is the lag up to which a link has no backlog.
	promptLag = 2 * time.Second
	// settleTime is how long a hit or a refund takes to arrive over such a link, from a client's record on.
	settleTime = promptLag + charges.RefundDelay + 2*time.Second
	// obstacleLogAfter is how long the comparison of totals may wait before the log says why.
	obstacleLogAfter = 30 * time.Second
	// firstSyncTimeout is how long a starting node stays unready for regions that do not respond.
	firstSyncTimeout = 2 * time.Second
	// maxLag is the lag from which a region is reported as behind.
	maxLag = 5 * time.Second
	// pollInterval is how often a node that starts or stops looks at its links.
	pollInterval = 10 * time.Millisecond
)
