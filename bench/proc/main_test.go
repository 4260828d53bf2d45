//go:build e2e && linux

package proc

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// The child processes of these tests are the test binary itself, whose first argument selects a
// behavior. So the tests need no other program, not even stint.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 {
		switch os.Args[1] {
		case "sit": // exits on SIGTERM by default
			fmt.Println("here")
			sit()
		case "deaf": // ignores SIGTERM
			signal.Ignore(syscall.SIGTERM)
			fmt.Println("here")
			sit()
		case "clean": // exits 0 on SIGTERM
			c := make(chan os.Signal, 1)
			signal.Notify(c, syscall.SIGTERM)
			fmt.Println("here")
			<-c
			os.Exit(0)
		case "fail":
			fmt.Fprintln(os.Stderr, "first line\ncannot go on")
			os.Exit(3)
		case "burn": // uses CPU time, then waits
			for start := time.Now(); time.Since(start) < 200*time.Millisecond; {
			}
			fmt.Println("here")
			sit()
		case "parent":
			beParent()
		case "serve":
			beStint(os.Args[2:])
		}
	}
	goleak.VerifyTestMain(m)
}

// sit waits for a signal to kill the process. An empty select would not work: without cgo, the
// runtime reports it as a deadlock.
func sit() {
	for {
		time.Sleep(time.Hour)
	}
}

// beParent starts a child, prints its PID, and waits to be killed.
func beParent() {
	g, err := NewGroup()
	if err != nil {
		panic(err)
	}
	os.Stdout.WriteString(g.Dir + "\n")
	p, err := g.Start(Spec{Name: "child", Path: os.Args[0], Args: []string{"sit"}})
	if err != nil {
		panic(err)
	}
	os.Stdout.WriteString(strconv.Itoa(p.PID()) + "\n")
	sit()
}

// beStint serves the two admin routes that Agree polls, as a node whose members are itself and its
// seeds. The environment selects a fault.
func beStint(args []string) {
	flags := map[string]string{}
	for i := 0; i+1 < len(args); i++ {
		if strings.HasPrefix(args[i], "--") && !strings.HasPrefix(args[i+1], "--") {
			flags[args[i]] = args[i+1]
		}
	}
	port, _ := strconv.Atoi(flags["--port"])
	name := flags["--name"]
	wrong := os.Getenv("WRONG_" + name)
	if wrong == "exit" {
		fmt.Println("cannot bind")
		os.Exit(1)
	}
	fmt.Println(strings.Join(args, " "))
	start := time.Now()
	http.HandleFunc("/readyz", func(w http.ResponseWriter, _ *http.Request) {
		if wrong == "slow" && time.Since(start) < 300*time.Millisecond {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	http.HandleFunc("/v1/members", func(w http.ResponseWriter, _ *http.Request) {
		type member struct {
			Name  string `json:"name"`
			State string `json:"state"`
		}
		members := []member{{name, "alive"}, {"gone", "left"}}
		for i := range strings.Split(flags["--join"], ",") {
			members = append(members, member{"seed" + strconv.Itoa(i), "alive"})
		}
		ring := "r1"
		if wrong == "ring" && time.Since(start) < 300*time.Millisecond {
			ring = "r2"
		}
		json.NewEncoder(w).Encode(map[string]any{"ring": ring, "members": members})
	})
	panic(http.ListenAndServe(Loopback(port+3), nil))
}

// awaitFirstLine waits until the child has written its first line.
func awaitFirstLine(t *testing.T, p *Process) {
	t.Helper()
	deadline := time.Now().Add(10 * time.Second)
	for time.Now().Before(deadline) {
		if f, err := os.Open(p.Log); err == nil {
			ok := bufio.NewScanner(f).Scan()
			f.Close()
			if ok {
				return
			}
		}
		<-time.After(5 * time.Millisecond) // another process: there is no signal to wait for
	}
	t.Fatalf("%s has said nothing", p.Name)
}
