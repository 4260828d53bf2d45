package report

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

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
