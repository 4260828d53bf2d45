package eventqueue

import "time"

const (
	// settleTime is how long a node that has met the others delivers nothing. In this time they
	// tell it what was delivered before.
	settleTime = 3 * time.Second
	// restartTime is the same for a node that was stopped. Nodes that were stopped with it come
	// back in this time, and tell what they delivered.
	restartTime = 5 * time.Second

	// minForwardInterval is the pause after which a node hands a notice in again, until it hears that it
	// was delivered. Each next one is twice as long, up to handInMost.
	minForwardInterval = 2 * time.Second
	maxForwardInterval = 30 * time.Second

	// claimPause is the pause between two claims of a notice, and maxClaims how many may get no
	// answer. Then the node delivers without a confirmation.
	claimPause = time.Second
	maxClaims  = 15
	// yieldTime is how long a member that has claimed a notice gets before another one claims it.
	yieldTime = 10 * time.Second

	// minBackoff is the pause after a delivery has failed. Each next one is twice as long, up to
	// retryMost.
	minBackoff = time.Second
	maxBackoff = time.Minute
	// giveUpAfter is how old a notice gets.
	giveUpAfter = 24 * time.Hour
	// unknownWebhookPause is how often a node looks for the webhook in its policies, and maxStrangers how
	// often it does so in vain. During a rollout only some nodes have a new policy.
	unknownWebhookPause    = 5 * time.Second
	maxUnknownWebhookTries = 12

	// The first peek at a key comes after a tenth of its window, within these bounds. Each pause is
	// half as long again as the one before.
	minPeekInterval = time.Second
	maxPeekInterval = 5 * time.Minute

	// replicaLifetime is how long a node remembers a delivery at least. Members that have copies hear of
	// it in this time.
	replicaLifetime = 10 * time.Minute
)

// backoff returns the pause after a number of failures, with jitter.
func (m *Machine) backoff(failures int) time.Duration {
	pause := min(minBackoff<<min(failures-1, 10), maxBackoff)
	return pause/2 + time.Duration(m.random.Int64N(int64(pause)))
}
