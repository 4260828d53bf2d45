// Package socket reads and writes TCP connections with fewer and cheaper system calls than package net.
//
// # Direct system calls
//
// Before each system call, Go tells its scheduler that the thread may block. If the call takes
// longer than about 20 µs, the scheduler gives the thread's processor to another thread. But reads
// and writes of a TCP connection never block: the socket is non-blocking, and the goroutine waits
// in the poller. They only take long when the kernel has other work to do in them. On loopback, for
// example, a write carries the packet up to the receiver's socket, which takes 10 to 30 µs.
//
// In that time the scheduler starts another thread, the writer comes back without a processor, and
// has to queue for one. With three nodes on two cores, this took more than a quarter of all CPU at
// one check a request. A benchmark with both ends in one process shows only a part of it, because
// no processor is ever idle there: without direct calls, BenchmarkDoor/loopback/1 of package native
// takes 7 % longer.
//
// [Direct] wraps a connection so that its reads and writes do not tell the scheduler. Waiting,
// deadlines and Close work as in package net.
//
// # No read that finds nothing
//
// A read right after a write finds nothing, because the peer has not replied yet. [Exchange] and
// [ReadEach] leave that read out, and wait in the poller at once. This saves one system call of
// three. It needs both calls to happen within one wait of the poller (syscall.RawConn.Read): the
// poller remembers what has come since that wait began. Without ReadEach, the same benchmark takes
// 6 % longer.
//
// # Closing
//
// [Linger] closes a connection so that a client that is still sending gets its answer.
//
// # Limits
//
// This is no event loop: each connection has its goroutine. A thread cannot be stopped in a direct
// call, not even for a garbage collection, so a pause may become 30 µs longer. Connections other
// than TCP, and systems other than Linux, use package net as it is.
package socket
