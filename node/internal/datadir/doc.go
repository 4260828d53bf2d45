// Package datadir finds a node's files under --data after its host name has changed.
//
// Each file begins with the name of its node, and the default name is the host's. A recreated container has a
// new host name, so it would not find the files in its volume. [Open] copies them to the new name before anything
// reads them. The node then *inherits* from its *predecessor*.
//
// # Why the node does not keep its name
//
// A copy of a running node's directory looks just like a recreated container. With the stored name, it would be
// that member a second time, and both sides of a network partition could count it. Under a new name it is a new
// member, whose snapshot applies only to partitions that no running node holds.
//
// # Why the files are copied
//
// The predecessor may be another node that shares the directory and is only stopped, or a rollback may
// start a node under either name. Each of them still finds its files. Those of the predecessor are deleted at the next
// inheritance, unless they have changed.
//
// # Where the files come from
//
// NAME.node records the --join under which they were written. [Past] says whether the node has left that place.
// If package provenance then finds that they would overrule the cluster's data, the next start sets them aside.
//
// # From one process to the next
//
// A [Notice] tells one process that the other is stopping, or wants the files. [Memory.MarkUnsaved] tells the successor
// which of them are out of date.
//
// # Files that stay unread
//
// Where the evidence does not say whose files they are, the node leaves them alone, and [Unread] reports them.
package datadir
