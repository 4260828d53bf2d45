// Package hold decides which member holds which partition.
//
// The ring names the home of each partition: where it should live. But gossip is late, so for
// seconds two members may see different rings. Package hold makes sure that at most one member
// decides at any time, the holder. Each change of hands raises the partition's epoch.
//
// A Machine has what one node knows about all partitions. It is a pure state machine: Step takes an
// event and the time, and returns effects. Package node carries the effects out. The machine has no
// clock, no goroutine and no I/O, so a test can run a whole cluster of machines from one seed.
//
// README.md describes the protocol: the states of a partition, handoffs, the rounds of a claim.
// TESTING.md describes the tests, and the failures that each rule prevents.
//
// # Where to find what
//
//	a partition's fields, and what is due in it     partition.go
//	how it changes its state                        become.go
//	which messages are heard at all                 machine.go, peers.go
//	where checks go                                 route.go
//	a claim: asking, and what the replies mean      claim.go, takeover.go
//	answering the claim of another member           vote.go
//	asking what has happened during a pause         confirm.go
//	a planned handoff, and loans that it waits for  handoff.go, loans.go
//	copies for a crash: which member has one        backup.go
//	their messages: holder, replica                 copies.go, copy.go
//	learning of a newer hold, returning lines       learn.go, return.go
//	members: known, chosen, unreachable             peers.go, choose.go, reach.go
//	timers, and how distance extends them           timers.go, distance.go
//	telling each other who is there and holds what  alive.go, announce.go
//
// # What the package does not do
//
// It moves no lines: messages carry them, and node reads and writes them. It knows no ring and no
// addresses. It does not decide when a node may begin, nor what a check is answered while nobody
// decides.
package hold
