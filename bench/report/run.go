package report

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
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

// A Machine describes where results were measured.
type Machine struct {
	Cores  int    `json:"cores"`
	CPU    string `json:"cpu"`
	Kernel string `json:"kernel"`
	OS     string `json:"os"`
	Go     string `json:"go"`
	Commit string `json:"commit"`
	// Load is the one-minute load average before the run. Above 0.1, other programs were running too.
	Load string `json:"load_before"`
}

// ThisMachine describes this machine and checkout. Unknown fields stay empty.
func ThisMachine(ctx context.Context) Machine {
	m := Machine{Cores: runtime.NumCPU(), Go: runtime.Version(), OS: runtime.GOOS + "/" + runtime.GOARCH, Commit: commit(ctx)}
	var name unix.Utsname
	if unix.Uname(&name) == nil {
		m.Kernel = unix.ByteSliceToString(name.Release[:])
	}
	if fs, err := procfs.NewDefaultFS(); err == nil {
		if cpus, err := fs.CPUInfo(); err == nil && len(cpus) > 0 {
			m.CPU = cpus[0].ModelName
		}
		if load, err := fs.LoadAvg(); err == nil {
			m.Load = fmt.Sprintf("%.2f", load.Load1)
		}
	}
	return m
}

func (m Machine) String() string {
	known := func(s string) string { return cmp.Or(s, "unknown") }
	return fmt.Sprintf("%d cores %s, %s, kernel %s, %s, commit %s, load before %s",
		m.Cores, known(m.CPU), m.OS, known(m.Kernel), m.Go, known(m.Commit), known(m.Load))
}

// commit calls git, because `go run` embeds no VCS information. -dirty marks uncommitted changes.
func commit(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	id, _ := exec.CommandContext(ctx, "git", "describe", "--always", "--exclude=*", "--abbrev=12", "--dirty").Output()
	return strings.TrimSpace(string(id))
}
