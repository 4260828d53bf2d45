// Package gossipnet has the transports under memberlist. [NewSockets] protects the gossip port from
// untrusted input: it limits inbound streams, and validates each message before memberlist
// allocates for it. [MemNet] is an in-memory network for tests.
package gossipnet
