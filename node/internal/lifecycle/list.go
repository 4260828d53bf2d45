package lifecycle

import (
	"errors"
	"slices"
)

// A Part is something that a node starts, stops or stores. Each of its functions may be nil.
type Part struct {
	Name string
	// IsOff says that the node's settings leave this part out. None of its functions is then called.
	IsOff bool

	// Start must leave nothing running if it fails. Otherwise HandOver and Stop are each called once.
	Start func() error
	// HandOver ends the part's work, and passes on what must outlive the node: to a part above it, to a peer or to the disk.
	// Its error, like that of Stop, says what has not finished. It does not end the shutdown.
	HandOver func(*Shutdown) error
	// Stop saves what could still change until now, and releases what Start has acquired.
	Stop func(*Shutdown) error

	// StartCheckpoint begins to secure the part's present state, because the process may be killed before it has stopped.
	// It must not wait. Checkpoint is for a part that cannot do that without waiting for the disk.
	StartCheckpoint, Checkpoint func()

	// Stores has the part's files.
	Stores []Store
}

// A List has the parts of a node. Start and Stop must not run concurrently. The other methods may, once the parts that
// they call have started.
type List struct {
	parts []Part
	// started is the number of parts, from the top, that have started and are yet to stop.
	started int
}

// NewList returns a list of parts that have not started.
func NewList(parts ...Part) *List {
	return &List{parts: slices.DeleteFunc(slices.Clone(parts), func(p Part) bool { return p.IsOff })}
}

// Start starts the parts. If one fails, Start stops those above it in a shutdown from begin, and returns the failure.
func (l *List) Start(begin func() *Shutdown) error {
	for _, p := range l.parts {
		if p.Start != nil {
			if err := p.Start(); err != nil {
				_ = l.Stop(begin()) // the parts log what they lose, and the caller needs the cause
				return err
			}
		}
		l.started++
	}
	return nil
}

// Stop lets the parts that have started hand over, and then stops them. It returns all their errors.
func (l *List) Stop(shutdown *Shutdown) error {
	defer shutdown.release()
	started := l.parts[:l.started]
	l.started = 0
	var errs []error
	for _, p := range slices.Backward(started) {
		if p.HandOver != nil {
			errs = append(errs, p.HandOver(shutdown))
		}
	}
	for _, p := range slices.Backward(started) {
		if p.Stop != nil {
			errs = append(errs, p.Stop(shutdown))
		}
	}
	return errors.Join(append(errs, shutdown.Wait())...)
}

// StartCheckpoint begins the checkpoints that need no wait.
func (l *List) StartCheckpoint() {
	for _, p := range l.parts {
		if p.StartCheckpoint != nil {
			p.StartCheckpoint()
		}
	}
}

// Checkpoint is StartCheckpoint, and then takes the other checkpoints. It hangs if the disk does.
func (l *List) Checkpoint() {
	l.StartCheckpoint()
	for _, p := range l.parts {
		if p.Checkpoint != nil {
			p.Checkpoint()
		}
	}
}

// Stores returns the stores of all parts, from the top down.
func (l *List) Stores() (stores Stores) {
	for _, p := range l.parts {
		stores = append(stores, p.Stores...)
	}
	return stores
}
