package lifetime

// An Ending is the way in which a request ended. Every ending releases its concurrency slots.
type Ending uint8

const (
	// Admitted: it was allowed, and the integration does not see what follows.
	Admitted Ending = iota
	// Denied: a limit or a block denied it.
	Denied
	// Undecided: it got no verdict from a limit, and was not served. The failure mode denied it, its
	// body could not be read, or it left the queue.
	Undecided
	// NotForwarded: it was allowed, but reached no backend.
	NotForwarded
	// Answered: the backend responded.
	Answered
	// Abandoned: its client left, or did not finish its upload.
	Abandoned
	// Cut: the backend failed or timed out.
	Cut
	// Blocked: an operator blocked its caller while it ran.
	Blocked
	// Stopped: the node shut down, or could not renew its concurrency slot.
	Stopped
	// Limited: Stint ended its stream, because of a message, a frame or an upload that the client sent.
	Limited

	// Endings is the number of endings, for arrays of counters.
	Endings = int(iota)
)

// A Price says what a request costs.
type Price uint8

const (
	// Nothing rolls back all that the request has spent.
	Nothing Price = iota
	// ByResponse lets the status and the reported cost decide, under rules that read them.
	ByResponse
	// AtLeastReserved keeps the request counted whatever its status, because the backend may have
	// done the work. Otherwise a caller could choose to pay nothing.
	AtLeastReserved
)

// endings has the price of each ending. Once a response has started, its status stands, and the
// price is ByResponse however the request ends.
var endings = [Endings]struct {
	name  string
	price Price
}{
	Admitted:     {"admitted", AtLeastReserved},
	Denied:       {"denied", Nothing},
	Undecided:    {"undecided", Nothing},
	NotForwarded: {"not_forwarded", Nothing},
	Answered:     {"answered", ByResponse},
	Abandoned:    {"abandoned", AtLeastReserved},
	Cut:          {"cut", ByResponse},
	Blocked:      {"blocked", AtLeastReserved},
	Stopped:      {"stopped", ByResponse},
	Limited:      {"limited", AtLeastReserved},
}

// String returns the name in metrics and in the access log.
func (e Ending) String() string { return endings[e].name }

// Price returns what a request costs that ends in this way before its response has started.
func (e Ending) Price() Price { return endings[e].price }

// WasAllowed reports whether the request passed its limits.
func (e Ending) WasAllowed() bool { return e != Denied && e != Undecided }
