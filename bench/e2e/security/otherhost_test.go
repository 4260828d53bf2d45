//go:build e2e

package security

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/fault"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/server"
)

// serveOn starts stint serve on a host, and does not wait for it.
func serveOn(t *testing.T, host fault.Host, port int, flags ...string) *proc.Node {
	t.Helper()
	name := "n" + strconv.Itoa(port)
	args := []string{"netns", "exec", host.Namespace, kit.Binary, "serve", "--name", name, "--port", strconv.Itoa(port), "--patience", "5", "--drain", "0"}
	p, err := kit.NewGroup(t).Start(proc.Spec{Name: name, Path: "ip", Args: slices.Concat(args, flags)})
	if err != nil {
		t.Fatal(err)
	}
	return &proc.Node{Process: p, Name: name, Host: host.IP, Port: port}
}

// runOn runs a program on a host, and returns what it prints.
func runOn(t *testing.T, host fault.Host, words ...string) string {
	t.Helper()
	out, _ := exec.CommandContext(t.Context(), "ip", slices.Concat([]string{"netns", "exec", host.Namespace}, words)...).CombinedOutput()
	return string(out)
}

// awaitRejection starts a node without a secret that tries to join another, and waits until it says why it cannot.
func awaitRejection(t *testing.T, from fault.Host, port int, target *proc.Node, why string) {
	t.Helper()
	stranger := serveOn(t, from, port, "--insecure", "--bind", "0.0.0.0", "--admin-bind", "0.0.0.0", "--join", target.Gossip())
	kit.Within(t, time.Minute, func() error {
		status, page, err := proc.Page(t.Context(), stranger.AdminURL()+"/readyz")
		isRejected := status == http.StatusServiceUnavailable && strings.Contains(string(page), why)
		return kit.Unless(isRejected, "/readyz of the joining node: %d %s, %v; want %q", status, page, err, why)
	})
}

// wantRefusals sends a request without a token to each route of a port that needs a role. A closed port refuses too.
func wantRefusals(t *testing.T, client *http.Client, url string, isOfPort func(pattern string) bool) {
	t.Helper()
	for pattern, route := range access.Routes {
		if route.Open || route.Monitoring || !isOfPort(pattern) {
			continue
		}
		method, path, hasMethod := strings.Cut(strings.NewReplacer("{$}", "", "{profile}", "heap").Replace(pattern), " ")
		if !hasMethod {
			method, path = http.MethodPost, pattern
		}
		request, err := http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		response, err := client.Do(request)
		if errors.Is(err, syscall.ECONNREFUSED) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != http.StatusUnauthorized && response.StatusCode != http.StatusForbidden {
			t.Errorf("%s from another host: status %d, want 401 or 403", pattern, response.StatusCode)
		}
	}
}

func isAdminRoute(pattern string) bool { return strings.Contains(pattern, " ") }

func TestANodeWithoutASecretAdmitsOnlyItsOwnHost(t *testing.T) {
	t.Parallel()
	hosts := kit.NewNet(t, 2).Hosts
	own, other := hosts[0], hosts[1]
	first := serveOn(t, own, 7070, "--bind", "0.0.0.0", "--admin-bind", "0.0.0.0")
	kit.BecomesReady(t, first)

	awaitRejection(t, other, 7270, first, "give all nodes the same --secret-file")
	kit.Within(t, time.Minute, func() error {
		out := runOn(t, own, kit.Binary, "members")
		return kit.Unless(strings.Contains(out, "refused to admit a node at "+other.IP) && strings.Contains(out, "add --secret-file"),
			"stint members prints %q; want the refusal with the flag to add", out)
	})
	if log := first.Tail(100); strings.Count(log, "node on another host rejected") != 1 {
		t.Errorf("want one line about the rejections in the log:\n%s", log)
	}

	conn, err := net.Dial("tcp", first.Peers())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: stint\r\n\r\n") // the node may have closed already
	if response, _ := io.ReadAll(conn); len(response) > 0 {
		t.Errorf("the peer port responds to another host with %q", response)
	}

	out := runOn(t, other, "timeout", "60", kit.Binary, "serve", "--bind", "0.0.0.0", "--join", own.IP)
	if !strings.Contains(out, "stint: ") || !strings.Contains(out, "add --secret-file") {
		t.Errorf("a node without a secret whose --join names another host prints %q; want an error with the flag to add", out)
	}

	for port, seed := range map[int]string{7170: first.Gossip(), 7370: "127.0.0.1:7072"} {
		kit.BecomesReady(t, serveOn(t, own, port, "--bind", "0.0.0.0", "--admin-bind", "0.0.0.0", "--join", seed))
	}
	if out := runOn(t, own, kit.Binary, "members"); !strings.Contains(out, "n7170") || !strings.Contains(out, "n7370") {
		t.Errorf("stint members prints %q; want the nodes of the same host", out)
	}
}

func TestPortsForChecksWithoutTokensServeOnlyTheirOwnHost(t *testing.T) {
	t.Parallel()
	own := kit.NewNet(t, 1).Hosts[0]
	flags := []string{"--checks-bind", "0.0.0.0", "--admin-bind", "0.0.0.0", "--grpc", "--resp"}
	n, open := serveOn(t, own, 7070, flags...), serveOn(t, own, 7170, append(flags, "--insecure")...)
	kit.BecomesReady(t, n)
	kit.BecomesReady(t, open)

	wantRefusals(t, http.DefaultClient, "http://"+n.Checks(), func(pattern string) bool {
		return strings.HasPrefix(pattern, "/v1/") && pattern != "/v1/region"
	})
	for node, want := range map[*proc.Node]string{n: "--token-file", open: "allowed"} {
		if out, _ := kit.Stint(t, "check", "--addr", node.Checks(), "account:42", "1/1h"); !strings.Contains(out, want) {
			t.Errorf("a check from another host at port %d prints %q, want %q", node.Port, out, want)
		}
	}
	if code, _ := kit.Fetch(t, http.DefaultClient, "http://"+n.Checks()+"/v1/HealthCheck"); code != http.StatusOK {
		t.Errorf("/v1/HealthCheck from another host: status %d, want 200", code)
	}

	redis, err := net.Dial("tcp", net.JoinHostPort(own.IP, strconv.Itoa(n.Port+server.RESPOffset)))
	if err != nil {
		t.Fatal(err)
	}
	defer redis.Close()
	_, _ = io.WriteString(redis, "RESET\r\nAUTH any\r\nCL.THROTTLE k 1 1 60\r\nQUIT\r\n")
	if replies, _ := io.ReadAll(redis); !strings.Contains(string(replies), "-NOPERM without tokens") {
		t.Errorf("the Redis port replies to another host with %q, want a refusal", replies)
	}

	envoy, err := grpc.NewClient(n.GRPC(), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithNoProxy())
	if err != nil {
		t.Fatal(err)
	}
	defer envoy.Close()
	err = envoy.Invoke(t.Context(), "/envoy.service.auth.v3.Authorization/Check", &emptypb.Empty{}, &emptypb.Empty{})
	if status.Code(err) != codes.PermissionDenied {
		t.Errorf("ext_authz from another host: %v, want PERMISSION_DENIED", err)
	}

	// Nothing was spent, and the node's host may use any of its addresses.
	if out := runOn(t, own, kit.Binary, "check", "--addr", n.Checks(), "account:42", "1/1h"); !strings.Contains(out, "allowed") {
		t.Errorf("a check from the node's own host prints %q, want it allowed", out)
	}
	kit.Within(t, time.Minute, func() error {
		kit.Stint(t, "check", "--addr", n.Checks(), "account:42", "1/1h")
		out := runOn(t, own, kit.Binary, "health")
		return kit.Unless(strings.Contains(out, "STINT_INSECURE"), "stint health prints %q; want the refused checks, and what to do", out)
	})
}

func TestAnAdminPortWithoutTokensGivesOtherHostsOnlyMonitoring(t *testing.T) {
	t.Parallel()
	const caller = "planted"
	own := kit.NewNet(t, 1).Hosts[0]
	policy := kit.TempFile(t, "api.yaml", "name: api\nattributes: { user: { header: X-User } }\n"+
		"rules: { all: { key: everyone, limits: 4/1h, fair: { by: user } } }")
	n := serveOn(t, own, 7070, "--bind", "0.0.0.0", "--admin-bind", "0.0.0.0", "--policy", policy)
	kit.BecomesReady(t, n)
	local := func(path string, flags ...string) string {
		return runOn(t, own, slices.Concat([]string{"curl", "-s", "--noproxy", "*", n.AdminURL() + path}, flags)...)
	}
	kit.WaitFor(t, "a caller in the metrics", func() bool {
		for _, user := range []string{"other", caller, caller} {
			runOn(t, own, "curl", "-s", "--noproxy", "*", "127.0.0.1:7070/v1/check", "-d", `{"checks":[{"attributes":{"user":"`+user+`"}}]}`)
		}
		return strings.Contains(local("/metrics"), caller)
	})
	runOn(t, own, kit.Binary, "shadow", "start", "--for", "1h", "--reason", "for "+caller)
	if page := local("/readyz?verbose"); !strings.Contains(page, caller) {
		t.Errorf("/readyz?verbose on the node's host is %q, want the reason for shadow mode", page)
	}

	for path, want := range map[string]string{"/livez": "ok", "/readyz": "ok", "/readyz?verbose": "shadow: ", "/metrics": "stint_lines "} {
		if status, page := kit.AdminPage(t, n, path); status != http.StatusOK || !strings.Contains(page, want) || strings.Contains(page, caller) {
			t.Errorf("%s from another host: status %d, want 200 with %q and no caller:\n%s", path, status, want, page)
		}
	}
	wantRefusals(t, http.DefaultClient, n.AdminURL(), isAdminRoute)
	if out, _ := kit.Stint(t, "block", "user=7", "--admin", n.Admin()); !strings.Contains(out, "--token-file") {
		t.Errorf("stint block from another host prints %q; want the flag to add", out)
	}
	if page := local("/v1/top", "-H", "X-Forwarded-For: 192.0.2.7"); !strings.Contains(page, "--token-file") {
		t.Errorf("/v1/top through a proxy on the node's host is %q, want a refusal", page)
	}
	if page := local("/v1/top"); !strings.Contains(page, caller) {
		t.Errorf("/v1/top on the node's host is %q, want its callers", page)
	}
}
