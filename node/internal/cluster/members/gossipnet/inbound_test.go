package gossipnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"testing"

	"github.com/stint-limiter/stint/transport/budget"
)

func TestInboundBytesAreLimited(t *testing.T) {
	for _, x := range []struct {
		memory int64
		limit  int
		err    error
	}{{1 << 30, maxStream, errStreamTooLong}, {0, freeStream, errMemoryBudget}} {
		memory := budget.NewShare("gossip", "messages", x.memory, nil)
		here, there := net.Pipe()
		done := make(chan struct{})
		go func() {
			defer close(done)
			there.Write(bytes.Repeat([]byte{1}, maxStream+1))
		}()
		in := &inbound{Conn: here, messages: memory}
		b, err := io.ReadAll(&limitedReader{in, maxStream})
		if len(b) > x.limit || len(b) < x.limit-4096 || !errors.Is(err, x.err) {
			t.Errorf("a stream of %d bytes brought %d and then %v, want %d and %v", maxStream+1, len(b), err, x.limit, x.err)
		}
		for range 2 { // memberlist may close a stream twice
			in.Close()
		}
		if used := memory.Stats().Used; used != 0 {
			t.Errorf("%d bytes are used by a closed stream", used)
		}
		<-done
	}
}
