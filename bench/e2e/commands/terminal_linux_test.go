//go:build e2e

package commands

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/node/server"
)

// Ctrl-C at a terminal skips the drain, because a person is waiting.
func TestCtrlC(t *testing.T) {
	t.Parallel()
	keyboard, screen := terminal(t)
	ports, err := proc.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	const drain = 20 * time.Second
	cmd := exec.CommandContext(ctx, kit.Binary, "serve", "--port", strconv.Itoa(ports[0]), "--drain", drain.String(), "--leave-timeout", "50s")
	cmd.Stdin = screen
	cmd.Stdout = screen
	cmd.Stderr = screen
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	if out, code := kit.Stint(t, "health", "--wait", "20s", "--admin", fmt.Sprint("127.0.0.1:", ports[0]+server.AdminOffset)); code != kit.ExitOK {
		t.Fatalf("stint health exited with %d, want 0: %s", code, out)
	}
	told := time.Now()
	if _, err := keyboard.Write([]byte{3}); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
	if took := time.Since(told); took >= drain {
		t.Errorf("the node exited after %v, want less than the drain of %v", took, drain)
	}
}

// terminal returns both ends of a new pseudoterminal. The test types into the first, and a program
// runs on the second.
func terminal(t *testing.T) (keyboard, screen *os.File) {
	t.Helper()
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		prereq.Missing(t, "there are no terminals here: %v", err)
	}
	t.Cleanup(func() { keyboard.Close() })
	var locked, number int32
	for request, value := range map[uintptr]*int32{syscall.TIOCSPTLCK: &locked, syscall.TIOCGPTN: &number} {
		if _, _, errno := syscall.Syscall(syscall.SYS_IOCTL, keyboard.Fd(), request, uintptr(unsafe.Pointer(value))); errno != 0 {
			t.Fatal(errno)
		}
	}
	screen, err = os.OpenFile("/dev/pts/"+strconv.Itoa(int(number)), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		prereq.Missing(t, "there are no terminals here: %v", err)
	}
	t.Cleanup(func() { screen.Close() })
	return keyboard, screen
}
