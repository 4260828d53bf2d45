// Package regions joins independent clusters, so that they count their limits together and are
// operated as one. The ring, ownership and replication stay inside each cluster, and no check waits
// for another region.
//
// Each node has a link to each other region. A link is HTTPS to the check port of any node there:
//
//	every 100 ms     a block of what this node has admitted (package charges), or a heartbeat each second
//	at once          an operator's change, as a record of package overrides (operator.go)
//	if they differ   a comparison of both tables of records
//	when it connects a check that a first join changes no older group of regions (joining.go, group.go)
//	every 10 s       a comparison of the shared rules (compare.go)
//	after a loss     a comparison of the totals of long windows, and again every 10 minutes (totals.go)
//	on demand        the preflight of a policy push, and the queries of a usage report
//
// A link sends several blocks at once, each in a stream with its own connection, so that a lost
// packet delays only one. After any failure the link is down until both tables of records are equal
// again. An operator's reset therefore arrives before the hits that were admitted after it.
//
// What a region receives, it does not pass on. Only records and totals also travel through a third region.
package regions
