package main

import (
	"bytes"
	"context"
	"io"
	"math"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/wire"
)

// How the tests ask nodes. outside_test.go starts them, and kit_wait_test.go waits for them.

// stint runs the binary with a deadline and returns what it printed and its exit status.
func stint(t *testing.T, args ...string) (string, int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, binary, args...).CombinedOutput()
	if err != nil {
		if _, ok := err.(*exec.ExitError); !ok {
			t.Fatalf("stint %v: %v", args, err)
		}
	}
	code := 0
	if err != nil {
		code = err.(*exec.ExitError).ExitCode()
	}
	return string(out), code
}

// steer runs a command, and expects an exit code and a text.
func steer(t *testing.T, want int, says string, args ...string) {
	t.Helper()
	if out, code := stint(t, args...); code != want || !strings.Contains(out, says) {
		t.Errorf("stint %s: status %d, want %d and %q:\n%s", strings.Join(args, " "), code, want, says, out)
	}
}

// decide sends one check to a node.
func decide(t *testing.T, n *proc.Node, check wire.Check) wire.Decision {
	t.Helper()
	decisions, err := proc.Check(t.Context(), n.Checks(), check)
	if err != nil {
		t.Fatal(err)
	}
	return decisions[0]
}

// page gets a page of a node's admin port.
func page(t *testing.T, n *proc.Node, path string) (status int, body string) {
	t.Helper()
	status, b, err := proc.Page(t.Context(), "http://"+n.Admin()+path)
	if err != nil {
		t.Fatal(err)
	}
	return status, string(b)
}

// metric returns a metric without labels; one that is not there is infinite.
func metric(t *testing.T, n *proc.Node, name string) float64 {
	t.Helper()
	all, err := n.Metrics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if value, there := all[name]; there {
		return value
	}
	return math.Inf(1)
}

func status(t *testing.T, req *http.Request) int {
	t.Helper()
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode
}

func answerTo(r *http.Request) (status int, body []byte, err error) {
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, nil, err
	}
	defer answer.Body.Close()
	var b bytes.Buffer
	_, err = b.ReadFrom(answer.Body)
	return answer.StatusCode, b.Bytes(), err
}

func fetch(t *testing.T, c *http.Client, url string) (status int, body string) {
	t.Helper()
	resp, err := c.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}
