package resp

// Python's client sends a pipeline as a transaction unless it is told otherwise: MULTI, the
// commands, EXEC. The door keeps the commands until EXEC, and then carries them out one after the
// other. As in Redis, a denied command does not undo the others.

// maxKept is the most bytes of commands between MULTI and EXEC.
const maxKept = 2 * MaxCommand

// A transaction has the commands since MULTI.
type transaction struct {
	kept    []byte
	n       int  // how many commands they are
	refused bool // one did not fit, so EXEC carries out none
}

// inTransaction reports whether a command is carried out at once, also after MULTI.
func inTransaction(name []byte) bool {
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

// keep keeps a command, as it came, until EXEC, and returns its answer. It refuses at once what
// cannot be carried out, and COMMAND: no client needs its long answers there.
func (t *transaction) keep(args [][]byte, command []byte) string {
	name := nameOf(args[0])
	_, wrong := find(name, args)
	switch {
	case wrong != "":
	case name == "command":
		wrong = "-ERR Command not allowed inside a transaction"
	case len(t.kept)+len(command) > maxKept:
		wrong = "-ERR a transaction is limited to 32768 bytes: send a longer pipeline without MULTI and EXEC, in Python with pipeline(transaction=False)"
	default:
		t.kept = append(t.kept, command...)
		t.n++
		return "+QUEUED"
	}
	t.refused = true
	return wrong
}

func (b *batch) exec(s *session, _ [][]byte) string {
	t := s.transaction
	s.transaction = nil
	switch {
	case t == nil:
		return "-ERR EXEC without MULTI"
	case t.refused:
		return "-EXECABORT Transaction discarded because of previous errors."
	}
	b.array(t.n)
	s.executing = t.kept
	return ""
}

func (b *batch) discard(s *session, _ [][]byte) string {
	if s.transaction == nil {
		return "-ERR DISCARD without MULTI"
	}
	s.transaction = nil
	return "+OK"
}
