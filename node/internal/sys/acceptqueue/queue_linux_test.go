package acceptqueue

import (
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/private/socket"
)

// admitted returns the descriptors that the rest of a turn admits. A connection of the kernel's queue is -1.
func admitted(q *queue, now time.Time) (fds []int) {
	for {
		switch fd, from := q.next(now); from {
		case fromQueue:
			fds = append(fds, fd)
		case fromKernel:
			fds = append(fds, -1)
		default:
			return fds
		}
	}
}

func TestALongTurnAdmitsFewConnections(t *testing.T) {
	var q queue
	var got []int
	for _, took := range []time.Duration{0, 0, 0, 0, 0, longTurn - 1, longTurn, longTurn, 0} {
		q.beginTurn(took)
		got = append(got, len(admitted(&q, time.Time{})))
	}
	if want := []int{2, 4, 8, 16, 32, 32, 2, 2, 4}; !slices.Equal(got, want) {
		t.Errorf("the turns admit %v connections, want %v", got, want)
	}
}

func TestTheNewestAndThePatientAreAdmitted(t *testing.T) {
	var q queue
	start := time.Now()
	for fd := range 6 {
		q.add(fd, start.Add(time.Duration(fd)*time.Millisecond))
	}
	q.beginTurn(longTurn)
	if got, want := admitted(&q, start.Add(time.Second)), []int{5, 4}; !slices.Equal(got, want) {
		t.Errorf("after a second, a long turn admits %v, want %v", got, want)
	}
	q.dropOldest(func(fd int) bool { return fd != 1 })
	q.beginTurn(longTurn)
	if got, want := admitted(&q, start.Add(patientAfter+2*time.Millisecond)), []int{1, 2, 3, -1}; !slices.Equal(got, want) {
		t.Errorf("once two callers have proved patient, a long turn admits %v, want %v", got, want)
	}
}

// A listener goes through many turns, and returns exactly the connections whose callers still wait.
func TestCallersThatHaveGivenUpAreSkipped(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := Listen(tcp)
	defer l.Close()
	const callers = 100
	var leaving []net.Conn
	for i := range callers {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.Write([]byte{byte(i)})
		if i%2 == 0 {
			leaving = append(leaving, c)
		}
	}
	time.Sleep(3 * socket.MinTimeout)
	for _, c := range leaving {
		c.Close()
	}
	for n := range callers / 2 {
		if n == callers/4 {
			l.(*queueListener).beginTurn(longTurn) // the rest comes from its own queue
		}
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 1)
		if _, err := io.ReadFull(c, b); err != nil || b[0]%2 == 0 {
			t.Errorf("accepted caller %d (%v), want one with an odd number", b[0], err)
		}
		c.Close()
	}
}
