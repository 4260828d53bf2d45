// Package proc starts the processes of benchmarks and end-to-end tests, and makes sure that they exit.
//
// A [Group] owns processes. Each is stopped by its PID, never by name: by [Process.Stop] (SIGTERM,
// then SIGKILL), by [Process.Kill], or at the latest by [Group.Close], which also removes the
// group's directory. On Linux a child also dies with its parent, so a panic or SIGKILL of the
// harness leaves nothing behind. Children have their own process groups, so Ctrl-C reaches only the
// harness, which decides the order of shutdown.
//
// A [Cluster] is a set of stint nodes on free loopback ports. It is ready when all nodes are ready
// and have the same ring and members.
//
// The package does not depend on testing.T, so commands and tests can both use it. A process's
// output goes to a file in the group's directory, and errors quote its tail.
package proc

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// StopTimeout is how long after SIGTERM a process is killed. `stint serve` takes at most 10 s to leave.
const StopTimeout = 12 * time.Second

// These nodes have no load balancer, so draining would only make every test seconds slower. All
// children inherit the variable. `--drain 5s` or an existing value overrides it.
func init() {
	if os.Getenv("STINT_DRAIN") == "" {
		os.Setenv("STINT_DRAIN", "0")
	}
}

// A node without --data must not write to the user's state directory. STINT_DATA=off would override
// a settings file.
func init() { os.Setenv("STATE_DIRECTORY", "off") }

// StateIn returns the variables with which a node keeps its state by default, as it does for a user
// whose state directory is dir.
func StateIn(dir string) []string { return []string{"STATE_DIRECTORY=", "XDG_STATE_HOME=" + dir} }

// A Group owns processes and a directory for their logs. Its methods may be called from any goroutine.
type Group struct {
	// Dir holds logs and built binaries. Close removes it unless Keep is set.
	Dir string
	// Keep leaves Dir where it is, for reading the logs of a failure.
	Keep bool

	mu sync.Mutex
	// protects following fields
	closed bool
	procs  []*Process // in the order they were started
}

// NewGroup returns an empty group with a directory of its own below the system's temporary one.
func NewGroup() (*Group, error) {
	dir, err := os.MkdirTemp("", "stint-bench-")
	if err != nil {
		return nil, fmt.Errorf("make a directory for logs: %w", err)
	}
	return &Group{Dir: dir}, nil
}

// Close ends every process that still runs, and removes Dir. It may be called twice.
func (g *Group) Close() error {
	g.mu.Lock()
	procs := g.procs
	g.closed, g.procs = true, nil
	g.mu.Unlock()
	err := stopAll(procs)
	if !g.Keep {
		err = errors.Join(err, os.RemoveAll(g.Dir))
	}
	return err
}

// stopAll stops processes in reverse order. It signals all of them before waiting, so that they
// shut down in parallel.
func stopAll(procs []*Process) (err error) {
	for i := len(procs) - 1; i >= 0; i-- {
		procs[i].terminate()
	}
	for i := len(procs) - 1; i >= 0; i-- {
		err = errors.Join(err, procs[i].Stop(StopTimeout))
	}
	return err
}

type Spec struct {
	Name string // for messages and the log's file name; names of a group need not differ
	Path string
	Args []string
	Env  []string // beside the harness's own
	Dir  string   // "" is the group's
}

// A Process is a child that was started. Its methods may be called from any goroutine.
type Process struct {
	Name string
	Log  string // the file that has its standard output and error

	cmd      *exec.Cmd
	termOnce sync.Once     // sends SIGTERM
	done     chan struct{} // closed when it has ended and was waited for
	err      error         // how it ended; read after done
}

// Start starts a process that the group owns from then on.
func (g *Group) Start(s Spec) (*Process, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed {
		return nil, fmt.Errorf("start %s: the group is closed", s.Name)
	}
	log, err := os.OpenFile(filepath.Join(g.Dir, s.Name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", s.Name, err)
	}
	cmd := exec.Command(s.Path, s.Args...)
	cmd.Dir, cmd.Env = cmp.Or(s.Dir, g.Dir), append(os.Environ(), s.Env...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = childAttr()
	p := &Process{Name: s.Name, Log: log.Name(), cmd: cmd, done: make(chan struct{})}

	started := make(chan error)
	go func() {
		// A child with a parent-death signal gets it when the *thread* that started it ends. So
		// that thread is kept here until the child is gone, and ends with this goroutine: it is
		// never unlocked.
		runtime.LockOSThread()
		err := cmd.Start()
		log.Close()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
			close(p.done)
		}
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("start %s: %w", s.Name, err)
	}
	g.procs = append(g.procs, p)
	return p, nil
}

func (p *Process) PID() int              { return p.cmd.Process.Pid }
func (p *Process) Done() <-chan struct{} { return p.done }

func (p *Process) Running() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Err says how the process ended: nil for exit 0, else an *exec.ExitError. Before the end it is nil.
func (p *Process) Err() error {
	if p.Running() {
		return nil
	}
	return p.err
}

// Stop sends SIGTERM, and SIGKILL after timeout. It returns an error if the process had to be
// killed or exited with a nonzero status. A process that had already exited is never an error.
func (p *Process) Stop(timeout time.Duration) error {
	if !p.Running() {
		return nil
	}
	p.terminate()
	select {
	case <-p.done:
	case <-time.After(timeout):
		p.Kill()
		return fmt.Errorf("stop %s: still there %v after SIGTERM, killed; its log ends\n%s", p.Name, timeout, p.Tail(10))
	}
	if w, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); ok && w.Signaled() && w.Signal() == syscall.SIGTERM {
		return nil // the default action of SIGTERM is a clean stop
	}
	if p.err != nil {
		return fmt.Errorf("stop %s: %w; its log ends\n%s", p.Name, p.err, p.Tail(10))
	}
	return nil
}

// terminate sends SIGTERM only once, because many programs treat a second one as a forced exit. It
// also resumes a paused process, so that it can handle the signal.
func (p *Process) terminate() {
	p.termOnce.Do(func() { _ = p.signal(syscall.SIGTERM) })
	_ = p.signal(syscall.SIGCONT)
}

func (p *Process) Kill() {
	_ = p.signal(syscall.SIGKILL)
	<-p.done
}

// Pause returns once the process is suspended. The signal alone is not enough: it reaches one
// thread, and the others keep serving until that thread is scheduled.
func (p *Process) Pause() error {
	if err := p.signal(syscall.SIGSTOP); err != nil {
		return err
	}
	const timeout = 30 * time.Second
	for deadline := time.Now().Add(timeout); p.Running() && p.hasActiveThread(); time.Sleep(100 * time.Microsecond) {
		if time.Now().After(deadline) {
			return fmt.Errorf("%s still runs %v after SIGSTOP", p.Name, timeout)
		}
	}
	return nil
}

// hasActiveThread is false on a system without /proc.
func (p *Process) hasActiveThread() bool {
	threads, _ := procfs.AllThreads(p.PID())
	for _, thread := range threads {
		// A thread in state D waits in the kernel, perhaps for a slow disk. It may be the one that has the signal.
		if stat, err := thread.Stat(); err == nil && strings.Contains("RSD", stat.State) {
			return true
		}
	}
	return false
}

func (p *Process) Resume() error { return p.signal(syscall.SIGCONT) }

// signal cannot hit another process that reused the PID, because os.Process knows whether it was
// waited for.
func (p *Process) signal(s syscall.Signal) error {
	if err := p.cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("send %v to %s: %w", s, p.Name, err)
	}
	return nil
}

// CPU returns the user and system CPU time of the process since its start, including exited
// threads. The resolution is 10 ms, so measure for a second or more. It needs Linux.
func (p *Process) CPU() (time.Duration, error) {
	stat, err := p.stat()
	return time.Duration(stat.CPUTime() * float64(time.Second)), err
}

// CPUWithChildren is like CPU, and adds the time of the children that still run, such as Gunicorn's workers.
func (p *Process) CPUWithChildren() (time.Duration, error) {
	all, err := procfs.AllProcs()
	var seconds float64
	for _, other := range all {
		if stat, err := other.Stat(); err == nil && (stat.PID == p.PID() || stat.PPID == p.PID()) { // it may have exited
			seconds += stat.CPUTime()
		}
	}
	return time.Duration(seconds * float64(time.Second)), err
}

// OwnCPU returns the CPU time of this process.
func OwnCPU() time.Duration {
	var r syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &r); err != nil {
		return 0
	}
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// ReadsAndWrites returns how many read and write system calls the process has made. Linux counts no
// others without tracing, which would slow them down.
func (p *Process) ReadsAndWrites() (uint64, error) {
	proc, err := procfs.NewProc(p.PID())
	if err != nil {
		return 0, err
	}
	counts, err := proc.IO()
	return counts.SyscR + counts.SyscW, err
}

// DiskWrites returns the bytes that the process and its ended children have sent to disks, in whole pages. It needs Linux.
func (p *Process) DiskWrites() (uint64, error) {
	proc, err := procfs.NewProc(p.PID())
	if err != nil {
		return 0, err
	}
	counts, err := proc.IO()
	return counts.WriteBytes, err
}

// RSS returns the memory of the process that is in RAM, in bytes. It needs Linux.
func (p *Process) RSS() (uint64, error) {
	stat, err := p.stat()
	return uint64(stat.ResidentMemory()), err
}

func (p *Process) stat() (stat procfs.ProcStat, err error) {
	proc, err := procfs.NewProc(p.PID())
	if err == nil {
		stat, err = proc.Stat()
	}
	if err != nil {
		err = fmt.Errorf("read what %s uses: %w", p.Name, err)
	}
	return stat, err
}

// Tail returns the last n lines of the log, each with the process's name before it.
func (p *Process) Tail(n int) (out string) {
	log, err := os.ReadFile(p.Log)
	if err != nil {
		return "  " + p.Name + ": no log\n"
	}
	lines := strings.Split(strings.TrimRight(string(log), "\n"), "\n")
	for _, l := range lines[max(len(lines)-n, 0):] {
		out += "  " + p.Name + ": " + l + "\n"
	}
	return out
}
