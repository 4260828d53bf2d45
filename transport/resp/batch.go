package resp

import (
	"sync"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/admission"
)

// A batch is the commands that came together. All their checks are decided in one request: so a
// client that sends many commands at once costs little more than one that sends one. Its memory is
// used again.
type batch struct {
	args    [][]byte // of the command that is being read
	replies []byte   // the answers of all commands but CL.THROTTLE
	out     []byte   // all answers

	// One for each CL.THROTTLE. Their answers are not known while the commands are read: places has
	// where in said they belong.
	round     admission.Round
	throttles []throttle
	offsets   []int

	text  []byte    // a limit
	texts [1][]byte // the same, for the LimitCache
	bad   uint64    // commands that were answered with an error
}

var batches = sync.Pool{New: func() any { return new(batch) }}

// maxPooledChecks is how many checks a batch keeps memory for.
const maxPooledChecks = 1024

func (b *batch) release() {
	if cap(b.round.Checks) <= maxPooledChecks && cap(b.out) <= 4*MaxCommand {
		b.clear()
		batches.Put(b)
	}
}

// clear forgets the commands and keeps the memory.
func (b *batch) clear() {
	b.round.Reset()
	clear(b.args[:cap(b.args)])
	b.args = b.args[:0]
	b.replies = b.replies[:0]
	b.out = b.out[:0]
	b.throttles = b.throttles[:0]
	b.offsets = b.offsets[:0]
	b.bad = 0
}

// flushSize is how many bytes of answers are written at once, and a little more. Most are shorter
// than their commands, but not those of COMMAND and INFO.
const flushSize = 16 << 10

// process carries out the commands that are in the bytes of a client, and returns how many bytes
// they take. The rest is the beginning of a command. The answers are in b.out. more says that there
// is a portion of them, and that answer must be called again for the rest. end says that the
// connection ends after the answers.
func (b *batch) process(s *session, in []byte) (used int, more, end bool) {
	for !end && !more {
		left, executing := in[used:], len(s.executing) > 0
		if executing {
			left = s.executing
		}
		n, args, err := readCommand(left, b.args[:0])
		b.args = args
		if n == 0 && err == nil && len(left) >= MaxCommand {
			err = errTooLong
		}
		if err != nil {
			b.reply("-ERR Protocol error: " + err.Error())
			end = true
			break
		}
		if n == 0 {
			break
		}
		if executing {
			s.executing = left[n:]
		} else {
			used += n
		}
		if t := s.transaction; t != nil && len(args) > 0 && !bypassesQueue(args[0]) {
			b.reply(t.enqueue(args, left[:n]))
		} else if len(args) > 0 {
			end = b.dispatch(s, args)
		}
		more = len(b.replies) >= flushSize
	}
	b.decide(s.door)
	s.door.gate.Count.Bad.AddAll(b.bad)
	return used, more, end
}

// throttle is CL.THROTTLE. Its answer is written when the checks of the batch are decided.
func (b *batch) throttle(s *session, args [][]byte) string {
	var t throttle
	if text := t.read(args[1:]); text != "" {
		return "-ERR " + text
	}
	b.text = t.appendLimit(b.text[:0])
	b.texts[0] = b.text
	limits, err := s.door.limits.Limits(b.texts[:])
	c := transport.Check{Key: args[0], Limits: limits, Hits: int64(t.quantity)}
	if err == nil {
		err = c.Valid()
	}
	if err != nil {
		return "-ERR " + err.Error()
	}
	b.round.Checks = append(b.round.Checks, c)
	b.throttles = append(b.throttles, t)
	b.offsets = append(b.offsets, len(b.replies))
	return ""
}

// decide lets the Checker decide all checks, and writes all answers in the order of their commands.
func (b *batch) decide(d *Door) {
	from := 0
	if r := &b.round; len(r.Checks) > 0 {
		r.Deadline = time.Now().Add(transport.DefaultTimeout)
		r.Decide(d.gate.Checker)
		for i := range r.Decisions {
			b.out = append(b.out, b.replies[from:b.offsets[i]]...)
			from = b.offsets[i]
			b.out = b.throttles[i].appendReply(b.out, &r.Decisions[i])
		}
		d.count(r.Decisions)
	}
	b.out = append(b.out, b.replies[from:]...)
}
