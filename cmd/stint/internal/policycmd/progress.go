package policycmd

import (
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"

	"github.com/stint-limiter/stint/cmd/stint/internal/show"
)

// A progress shows on standard error how far a long command has come: in one line on a terminal,
// else in a new line now and then.
type progress struct {
	w        io.Writer
	every    time.Duration
	live     bool // w is a terminal
	size     int64
	read     int64
	requests int
	next     time.Time
	shown    bool
}

func newProgress(w io.Writer) *progress {
	p := &progress{w: w, every: 10 * time.Second}
	if f, ok := w.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		p.live, p.every = true, 200*time.Millisecond
	}
	p.next = time.Now().Add(p.every)
	return p
}

// count counts a request, and shows the progress if it is time.
func (p *progress) count() {
	p.requests++
	if p.requests%4096 != 0 || time.Now().Before(p.next) {
		return
	}
	p.next, p.shown = time.Now().Add(p.every), true
	done := fmt.Sprintf(", %d%%", min(100*p.read/max(p.size, 1), 99))
	p.say(fmt.Sprintf("%d requests", p.requests) + show.If(p.size > 0, done))
}

// say shows a text, on a terminal in the place of the last one. It does nothing in a command that
// is done before there is any progress to show.
func (p *progress) say(text string) {
	switch {
	case !p.shown:
	case p.live:
		fmt.Fprint(p.w, "\r\x1b[K", text)
	case text != "":
		fmt.Fprintln(p.w, text)
	}
}

// reader returns a file whose bytes count as progress.
func (p *progress) reader(file io.ReadCloser) io.ReadCloser { return &countedFile{file, p} }

type countedFile struct {
	io.ReadCloser
	progress *progress
}

func (f *countedFile) Read(b []byte) (int, error) {
	n, err := f.ReadCloser.Read(b)
	f.progress.read += int64(n)
	return n, err
}
