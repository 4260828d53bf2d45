package resp

// Python's client sends a pipeline as a transaction unless it is told otherwise: MULTI, the
// commands, EXEC. The door keeps the commands until EXEC, and then carries them out one after the
// other. As in Redis, a denied command does not undo the others.

// maxTransactionBytes is the most bytes of commands between MULTI and EXEC.
const maxTransactionBytes = 2 * MaxCommand

// A transaction has the commands since MULTI.
type transaction struct {
	queued  []byte
	n       int  // how many commands they are
	aborted bool // one did not fit, so EXEC carries out none
}

// bypassesQueue reports whether a command is carried out at once, also after MULTI.
func bypassesQueue(name []byte) bool {
	for _, n := range [...]string{"EXEC", "DISCARD", "MULTI", "RESET", "QUIT"} {
		if is(name, n) {
			return true
		}
	}
	return false
}

func (b *batch) multi(s *session, _ [][]byte) string {
	if s.transaction != nil {
		return "-ERR MULTI calls can not be nested"
	}
	s.transaction = &transaction{}
	return "+OK"
}

// enqueue keeps a command, as it came, until EXEC, and returns its answer. It refuses at once what
// cannot be carried out, and COMMAND: no client needs its long answers there.
func (t *transaction) enqueue(args [][]byte, command []byte) string {
	name := nameOf(args[0])
	_, errReply := find(name, args)
	switch {
	case errReply != "":
	case name == "command":
		errReply = "-ERR Command not allowed inside a transaction"
	case len(t.queued)+len(command) > maxTransactionBytes:
		errReply = "-ERR a transaction is limited to 32768 bytes: send a longer pipeline without MULTI and EXEC, in Python with pipeline(transaction=False)"
	default:
		t.queued = append(t.queued, command...)
		t.n++
		return "+QUEUED"
	}
	t.aborted = true
	return errReply
}

func (b *batch) exec(s *session, _ [][]byte) string {
	t := s.transaction
	s.transaction = nil
	switch {
	case t == nil:
		return "-ERR EXEC without MULTI"
	case t.aborted:
		return "-EXECABORT Transaction discarded because of previous errors."
	}
	b.array(t.n)
	s.executing = t.queued
	return ""
}

func (b *batch) discard(s *session, _ [][]byte) string {
	if s.transaction == nil {
		return "-ERR DISCARD without MULTI"
	}
	s.transaction = nil
	return "+OK"
}
