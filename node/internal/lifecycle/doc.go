// Package lifecycle starts and stops the parts of a node, and knows which of them store something.
//
// The parts stand in one [List], each after those that it needs. They start from the top down. A shutdown goes from the
// bottom up, twice:
//
//	           Start    HandOver    Stop
//	counters     1          6         9
//	usage        2          5         8
//	ports        3          4         7
//
// So all parts have handed over before the first one stops. A part that hands over can still use those above it, and
// the connections to its peers.
//
// A part names its files under --data in [Part.Stores]. Health, a backup, the takeover of another node's files and the
// exit status read [Stores], and know no part.
//
// To add a part that stores something, declare its file in package datafile, and add it to the list in
// node/server/parts.go. The file's role decides whether a new host name inherits it, and whether a backup has it.
package lifecycle
