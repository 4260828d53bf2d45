// Package portal shows a customer their own limits and use, on a page of the check port and of the
// proxy's port.
//
// An operator makes a link to the page, and gives it to the customer. The link names the customer's
// key and its end, sealed with the cluster's secret. So no node has to know which links there are,
// and nobody can read or change one. A link ends at its time, or when an operator revokes all links
// of its key (steering.Revocation).
//
// Strangers reach the port. So a link that is not good costs no more than the seal's check, and
// always gets the same answer. What a good one shows is computed for one customer at a time, and
// the history is asked for once a minute at most.
package portal
