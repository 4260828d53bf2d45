package wire

// This file has the names by which a client lets the nodes count a hit once, although it sends it twice.
//
// A client cannot know in advance which check it will resend, so it gives each one an automatic ID. Unlike with
// an ID of the application, the node may ignore it: see [AutoIDBudget]. A call to /v1/begin has one ID in a header, and
// the node keeps its verdicts for a moment.

const (
	// AutoIDPrefix starts an automatic ID.
	AutoIDPrefix = "(auto)"
	// AutoIDAttribute has the automatic ID of a check with attributes, which takes no field "id".
	AutoIDAttribute = "(id)"
	// CallHeader has the ID of a call to /v1/begin.
	CallHeader = "Stint-Call"
	// ResentHeader, with the value "true", says that a node may have decided the call before.
	ResentHeader = "Stint-Resent"
	// UndecidedHeader says that a node has answered all checks of a call by its failure mode. It has a digit for each:
	// 1 if that node's usage has the check as allowed, and otherwise 0.
	UndecidedHeader = "Stint-Undecided"
)
