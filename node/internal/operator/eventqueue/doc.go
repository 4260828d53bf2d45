// Package eventqueue decides which node delivers a notice, and when, so that a webhook gets it once.
//
// There is no consensus. Each notice has an ID that all nodes compute alike. For each key, all
// members are ranked by a hash (rank.go). The first one delivers:
//
//		a node that sees   the first                     the second
//		    |---- hand in ---->|                             |
//		    |                  |---- claim ----------------->|   "do you know that it was delivered? if not, keep a copy"
//		    |                  |==== webhook                 |
//		    |                  |---- done ------------------>|
//		    |---- hand in ---->|                             |   again every few seconds, until the answer is "done"
//		    |<--- done --------|                             |
//
//	  - If the first dies, the second becomes the first, and has a copy or knows that the notice was delivered.
//	  - If a newcomer becomes the first, the old first is the second, and the newcomer asks it before it delivers.
//	  - Whenever the first two of a key change, the others tell them what was delivered.
//
// So a webhook gets a notice twice only if the first dies after the webhook has answered and before
// the second has heard of it, or while members do not reach each other. Both copies have the same
// ID, so the webhook can drop the second one.
//
// [Machine] is pure: time and messages are arguments. Package noticer has the sockets.
package eventqueue
