//go:build e2e

package integrations

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
)

// Real HTTP clients and their connection handling, against a real node.

// Python and Node.js send a whole body before they read. They must always receive the 413 for a
// body of 3 MiB.
func TestClientsReadWhyABodyIsRefused(t *testing.T) {
	t.Parallel()
	n := kit.StartCluster(t, 1).Nodes[0]
	const python = `
import http.client, sys
for _ in range(20):
    c = http.client.HTTPConnection(sys.argv[1], timeout=20)
    c.request("POST", "/v1/check", b" " * (3 << 20))
    print(c.getresponse().status)
    c.close()`
	const node = `
(async () => {
  for (let i = 0; i < 20; i++) {
    const r = await fetch("http://" + process.argv[1] + "/v1/check", { method: "POST", body: " ".repeat(3 << 20) })
    await r.text()
    console.log(r.status)
  }
})()`
	for _, x := range []struct{ program, flag, script string }{{"python3", "-c", python}, {"node", "-e", node}} {
		t.Run(x.program, func(t *testing.T) {
			out, err := exec.Command(prereq.Program(t, x.program), x.flag, x.script, n.Checks()).CombinedOutput()
			if err != nil || strings.Count(string(out), "413\n") != 20 {
				t.Errorf("the client returned %v, want it to print 413 twenty times:\n%s", err, out)
			}
		})
	}
}

// A node honors the connection options of proxies and clients.
func TestConnectionsEndAsAsked(t *testing.T) {
	n := kit.StartCluster(t, 1).Nodes[0]
	const body = `{"checks":[{"key":"k","limits":["1000/1h"]}]}`
	for _, x := range []struct {
		name, lines, body string
		ends, half        bool // the connection closes after the response; the client half-closes it
	}{
		{name: "kept", lines: "Content-Length: 45\r\n", body: body},
		{name: "closed, in capitals", lines: "Connection: TE, Close\r\nContent-Length: 45\r\n", body: body, ends: true},
		{name: "two lengths", lines: "Transfer-Encoding: chunked\r\nContent-Length: 45\r\n", body: "2d\r\n" + body + "\r\n0\r\n\r\n", ends: true},
		{name: "half closed", lines: "Content-Length: 45\r\n", body: body, ends: true, half: true},
	} {
		t.Run(x.name, func(t *testing.T) {
			nc, err := net.Dial("tcp", n.Checks())
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			in := bufio.NewReader(nc)
			if _, err := io.WriteString(nc, "POST /v1/check HTTP/1.1\r\nHost: x\r\n"+x.lines+"\r\n"+x.body); err != nil {
				t.Fatal(err)
			}
			if x.half {
				nc.(*net.TCPConn).CloseWrite()
			}
			nc.SetReadDeadline(time.Now().Add(10 * time.Second))
			r, err := http.ReadResponse(in, nil)
			if err != nil {
				t.Fatal(err)
			}
			if b, err := io.ReadAll(r.Body); err != nil || r.StatusCode != http.StatusOK {
				t.Errorf("got %d %s, %v; want 200", r.StatusCode, b, err)
			}
			if !x.ends {
				nc.SetReadDeadline(time.Now().Add(300 * time.Millisecond))
			}
			if _, err := in.ReadByte(); (err == io.EOF) != x.ends {
				t.Errorf("read after the response: %v, want closed=%v", err, x.ends)
			}
		})
	}
}
