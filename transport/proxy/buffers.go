package proxy

import (
	"io"
	"sync"

	"github.com/stint-limiter/stint/transport/budget"
)

const (
	bufferSize = 32 << 10
	// smallBufferSize is part of what a request costs in Shares.Requests.
	smallBufferSize = 4 << 10
)

var (
	largeBuffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}
	smallBuffers = sync.Pool{New: func() any { return new([smallBufferSize]byte) }}
)

// buffers lends the buffers for copying responses and upgraded connections. A client that reads slowly
// keeps its buffer, so the large ones have a budget. Beyond that, copying takes more system calls.
type buffers struct{ share *budget.Share }

func (b *buffers) get() []byte {
	if b.share.TryTake(bufferSize) {
		return largeBuffers.Get().(*[bufferSize]byte)[:]
	}
	return b.getSmall()
}

func (*buffers) getSmall() []byte { return smallBuffers.Get().(*[smallBufferSize]byte)[:] }

// put takes back a buffer, or a prefix of it.
func (b *buffers) put(buffer []byte) {
	if cap(buffer) == smallBufferSize {
		smallBuffers.Put((*[smallBufferSize]byte)(buffer[:smallBufferSize]))
		return
	}
	largeBuffers.Put((*[bufferSize]byte)(buffer[:bufferSize]))
	b.share.Give(bufferSize)
}

// copy copies one direction of a WebSocket until it ends. It borrows a buffer only while reads fill
// theirs, which suggests that more has arrived. readErr is nil at the end of the input.
func (b *buffers) copy(to io.Writer, from io.Reader) (readErr, writeErr error) {
	waiting := make([]byte, waitingSize)
	var yielder yielder
	for hasMore := false; readErr == nil && writeErr == nil; {
		buffer := waiting
		if hasMore {
			buffer = b.get()
		}
		var n int
		n, readErr = from.Read(buffer)
		if n > 0 {
			_, writeErr = to.Write(buffer[:n])
		}
		if hasMore {
			b.put(buffer)
		}
		hasMore = n == len(buffer)
		yielder.copied(n)
	}
	if readErr == io.EOF {
		return nil, writeErr
	}
	return readErr, writeErr
}
