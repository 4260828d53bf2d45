package report

import (
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"
)

// A Progress shows the current step and the estimated time left. It rewrites one line on a
// terminal, and otherwise prints a line per step. Any goroutine may call Say.
type Progress struct {
	w          io.Writer
	terminal   bool
	left, step time.Duration // planned for this step and all after it, and for this step
}

// NewProgress returns a Progress on f for work with the planned duration.
func NewProgress(f *os.File, planned time.Duration) *Progress {
	return &Progress{w: f, terminal: term.IsTerminal(int(f.Fd())), left: planned}
}

// Step starts a step with the planned duration d.
func (p *Progress) Step(d time.Duration, format string, args ...any) {
	p.left, p.step = max(p.left-p.step, 0), d
	p.Say(format, args...)
}

// Say updates the description of the current step.
func (p *Progress) Say(format string, args ...any) {
	left := int(p.left.Round(time.Second).Seconds())
	line := fmt.Sprintf("%s (%d:%02d left)", fmt.Sprintf(format, args...), left/60, left%60)
	if p.terminal {
		fmt.Fprintf(p.w, "\r\x1b[K%s", line)
	} else {
		fmt.Fprintln(p.w, line)
	}
}

// Close leaves the line of a terminal empty.
func (p *Progress) Close() {
	if p.terminal {
		_, _ = io.WriteString(p.w, "\r\x1b[K")
	}
}
