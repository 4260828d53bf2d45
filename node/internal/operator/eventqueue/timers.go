package eventqueue

import "time"

const (
	// settleTime is how long a node that has met the others delivers nothing. In this time they
	// tell it what was delivered before.
	settleTime = 3 * time.Second
	// restartTime is the same for a node that was stopped. Nodes that were stopped with it come
	// back in this time, and tell what they delivered.
	restartTime = 5 * time.Second

	// handInFirst is the pause after which a node hands a notice in again, until it hears that it
	// was delivered. Each next one is twice as long, up to handInMost.
	handInFirst = 2 * time.Second
	handInMost  = 30 * time.Second

	// claimPause is the pause between two claims of a notice, and maxClaims how many may get no
	// answer. Then the node delivers without a confirmation.
	claimPause = time.Second
	maxClaims  = 15
	// yieldTime is how long a member that has claimed a notice gets before another one claims it.
	yieldTime = 10 * time.Second

	// retryFirst is the pause after a delivery has failed. Each next one is twice as long, up to
	// retryMost.
	retryFirst = time.Second
	retryMost  = time.Minute
	// giveUpAfter is how old a notice gets.
	giveUpAfter = 24 * time.Hour
	// strangerPause is how often a node looks for the webhook in its policies, and maxStrangers how
	// often it does so in vain. During a rollout only some nodes have a new policy.
	strangerPause = 5 * time.Second
	maxStrangers  = 12

	// The first peek at a key comes after a tenth of its window, within these bounds. Each pause is
	// half as long again as the one before.
	peekFirst = time.Second
	peekMost  = 5 * time.Minute

	// copiesLive is how long a node remembers a delivery at least. Members that have copies hear of
	// it in this time.
	copiesLive = 10 * time.Minute
)

// after returns the pause after a number of failures, with jitter.
func (m *Machine) after(failures int) time.Duration {
	pause := min(retryFirst<<min(failures-1, 10), retryMost)
	return pause/2 + time.Duration(m.random.Int64N(int64(pause)))
}
