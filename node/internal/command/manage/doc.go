// Package manage is the backend of the admin API's changes: overrides, blocks, pushed policies and
// counter resets. It keeps a node's state.State equal to those of its peers, and saves it.
//
// A change is sent to all members immediately. A member that missed it catches up by anti-entropy:
// once a second, each node compares its state with that of one random peer.
package manage
