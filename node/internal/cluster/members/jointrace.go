package members

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/stint-limiter/stint/node/internal/cluster/members/gossipnet"
)

// httpProbeTimeout is how long an HTTP server may take to reject a request that is not HTTP.
const httpProbeTimeout = 500 * time.Millisecond

// A joinTrace records what happened on the connection of one join attempt. memberlist returns the
// error only as text, so the cause is recorded here, below memberlist.
type joinTrace struct {
	dialErr   error // nil: the connection was opened
	responded bool  // the other side sent at least one byte
	firstByte byte  // of the response, if there is one
}

// A joinAttempt holds the trace of the last connection to its address that has ended. There can be
// two connections at once, because checkUDP also calls Join.
type joinAttempt struct {
	last atomic.Pointer[joinTrace]
}

// trace returns the zero trace if no connection has ended.
func (a *joinAttempt) trace() *joinTrace {
	return cmp.Or(a.last.Load(), &joinTrace{})
}

// A tracingTransport traces the connections of each attempt that Members.join makes.
type tracingTransport struct {
	memberlist.NodeAwareTransport
	joins *sync.Map // Members.joins
}

func (w tracingTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	conn, err := w.NodeAwareTransport.DialAddressTimeout(a, timeout)
	to, _ := netip.ParseAddrPort(a.Addr)
	call, ok := w.joins.Load(to)
	if a.Name != "" || !ok { // only Join dials an address without a name
		return conn, err
	}
	attempt := call.(*joinAttempt)
	if err != nil {
		attempt.last.Store(&joinTrace{dialErr: err})
		return nil, err
	}
	return &tracedConn{Conn: conn, attempt: attempt}, nil
}

// A tracedConn is a connection whose first byte is recorded.
type tracedConn struct {
	net.Conn
	trace   joinTrace
	attempt *joinAttempt // gets the trace when the connection is closed
}

func (h *tracedConn) Read(b []byte) (int, error) {
	n, err := h.Conn.Read(b)
	if n > 0 && !h.trace.responded {
		h.trace.responded, h.trace.firstByte = true, b[0]
	}
	return n, err
}

// Close first tests whether a port that has not responded speaks HTTP. Such a server waits for the
// end of the request header, which gossip never sends. A member ignores the bytes after a message.
func (h *tracedConn) Close() error {
	if !h.trace.responded && h.SetDeadline(time.Now().Add(httpProbeTimeout)) == nil {
		if _, err := io.WriteString(h.Conn, "\r\n\r\n"); err == nil {
			_, _ = h.Read(make([]byte, 1))
		}
	}
	trace := h.trace
	h.attempt.last.Store(&trace)
	return h.Conn.Close()
}

// joinOutcome returns the outcome of a join attempt that ended with err.
func (m *Members) joinOutcome(a netip.AddrPort, t *joinTrace, err error) Seed {
	var errno syscall.Errno
	switch {
	case err == nil && m.Admitted():
		return outcome(SeedAdmitted, "%s admitted this node", a)
	case err == nil:
		return outcome(SeedNotAdmitted, "%s responds but has not admitted this node yet", a)
	case errors.Is(t.dialErr, syscall.ECONNREFUSED):
		return outcome(SeedDown, "%s refused the connection: check that a node is running there and that this is its gossip port (--port plus 2)", a)
	case errors.As(t.dialErr, &errno) && !errno.Timeout():
		return outcome(SeedSilent, "%s is unreachable: %v", a, errno)
	case t.dialErr != nil:
		return outcome(SeedSilent, "%s timed out: check that the host is up and that firewalls allow TCP and UDP to this port", a)
	case !t.responded:
		return outcome(SeedSilent, "%s accepts the connection but does not respond: check that a node is running there and that this is its gossip port (--port plus 2)", a)
	case t.firstByte >= ' ' && t.firstByte <= '~':
		return outcome(SeedForeign, "%s is not a gossip port: use a member's --port plus 2", a)
	}
	if o, ok := readRefusal(a, err); ok {
		return o
	}
	if len(m.cfg.Secret) > 0 || t.firstByte == gossipnet.EncryptedType {
		return outcome(SeedSecret, "%s uses a different secret: give all nodes the same --secret-file", a)
	}
	return outcome(SeedNotAdmitted, "%s sent an unrecognized response: run the same release of stint on both nodes", a)
}

// refusalPrefix starts the errors with which this node rejects another one.
const refusalPrefix = "kept out, "

// refusal returns such an error. memberlist passes it on as text, so the text includes the state.
func refusal(state SeedState, format string, args ...any) error {
	return fmt.Errorf("%s%s: %s", refusalPrefix, state, fmt.Sprintf(format, args...))
}

// readRefusal returns the cause, if a join with this address failed because this node rejects the
// other side.
func readRefusal(a netip.AddrPort, err error) (Seed, bool) {
	if err == nil {
		return Seed{}, false
	}
	_, text, _ := strings.Cut(err.Error(), a.String()+": ")
	// an error from the other side has other text before the prefix
	text, ok := strings.CutPrefix(text, refusalPrefix)
	state, why, _ := strings.Cut(strings.TrimSpace(text), ": ")
	if !ok {
		return Seed{}, false
	}
	o := Seed{State: SeedState(slices.Index(seedStateNames[:], state)), Why: a.String() + " responds, but " + why}
	if o.State == SeedOtherCluster {
		_, _ = fmt.Sscanf(why, otherClusterFormat, &o.cluster) // checkCluster has written it
	}
	return o, true
}
