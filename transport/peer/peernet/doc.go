// Package peernet is a network in memory, for tests of whole clusters. It has listeners,
// connections, and faults that come and go.
//
// It has no sockets and no goroutines. Its calls wait on a sync.Cond, a channel or a timer. So it
// works under testing/synctest, with fake time. A seed replays the faults and the kind of delays.
// It does not replay the exact order of events, because the scheduler chooses which goroutine draws
// its random number first.
//
// # What is like TCP
//
//   - A write does not wait for reads until Buffer bytes are under way. The bytes of one connection
//     stay in order.
//   - After one end closes, the other end reads the rest and then io.EOF. It gets ECONNRESET if the
//     closed end had not read everything.
//   - A host that is up refuses a connection to a port without a listener (ECONNREFUSED). A host
//     that is gone does not answer.
//   - Bytes that are sent over a cut link stay with the sender. When the link heals, either they
//     are sent again and arrive late, or the connection is dead and stays silent until one end
//     gives it up. Which of the two happens is drawn for each connection.
//
// # What is not like TCP
//
// There is no keep-alive, no window but Buffer, and no half-close except on a [Socket]. A dead
// connection stays dead.
package peernet
