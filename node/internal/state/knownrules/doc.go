// Package knownrules makes the limits that checks have sent known to the whole cluster, for as long as their
// counters can live.
//
// A holder knows a counter only by a hash of its key and its limit. To find the counters of a key, an operator's
// command therefore peeks at the key under each known limit. Counters survive restarts, so this knowledge must too.
//
// A node notes the limits of direct checks in a [DirectSet], and the rules of programs in a sentrules.Registry. Its
// [Catalog] copies both into the table of package overrides, which is shared and stored. A record is renewed while
// its limits are in use, and expires by itself.
package knownrules
