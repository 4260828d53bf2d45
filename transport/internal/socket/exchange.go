package socket

import "net"

// Exchange writes out, and then reads into in once, as Write and Read would. sent says that all of
// out was written. If wrote is not nil, it is called between the two.
//
// Where the connection is direct, this takes a system call less: after the write it waits for an
// answer instead of looking for one first.
//
// Call it only if everything that came before has been read, and if the other end sends nothing
// more before it has got out. Other bytes may stay unread until more bytes come, or until a
// deadline. out and in must not be empty. While it runs, no other goroutine may call it, Read or
// Write.
func Exchange(c net.Conn, out, in []byte, wrote func()) (n int, sent bool, err error) {
	if q, ok := c.(exchanger); ok {
		return q.exchange(out, in, wrote)
	}
	return plainExchange(c, out, in, wrote)
}

func plainExchange(c net.Conn, out, in []byte, wrote func()) (n int, sent bool, err error) {
	if len(out) > 0 {
		_, err = c.Write(out)
		if err != nil {
			return 0, false, err
		}
	}
	if wrote != nil {
		wrote()
	}
	n, err = c.Read(in)
	return n, true, err
}

// ReadEach reads into b and calls each with the number of bytes, again and again while each returns
// true. Then it returns nil. At the end of the connection, or after an error, it returns the error
// of Read.
//
// Where the connection is direct and a read does not fill b, it waits for more bytes without
// looking for them first. This is a system call less if the other end sends only after it got an
// answer. Bytes that come meanwhile are not missed, also while each runs. There is one exception:
// an end of the connection that came together with the last bytes is seen only when something else
// happens, or at a deadline.
//
// each may write and set deadlines. It must not read from the connection or close it, because these
// would wait for each.
func ReadEach(c net.Conn, b []byte, each func(n int) bool) error {
	if q, ok := c.(exchanger); ok {
		return q.readEach(b, each)
	}
	for {
		n, err := c.Read(b)
		if n > 0 && !each(n) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

type exchanger interface {
	exchange(out, in []byte, wrote func()) (n int, sent bool, err error)
	readEach(b []byte, each func(n int) bool) error
}
