package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/transport/client"
)

// tokenFile writes a token file with a line for each role, and returns the tokens.
func tokenFile(t testing.TB, path string, roles ...string) map[string]string {
	t.Helper()
	tokens, file := map[string]string{}, ""
	for _, text := range roles {
		role, err := access.ParseRole(text)
		if err != nil {
			t.Fatal(err)
		}
		token, line, err := access.New("the-"+text, role)
		if err != nil {
			t.Fatal(err)
		}
		tokens[text], file = token, file+line+"\n"
	}
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	return tokens
}

// use sends a request to a route, and returns the status and the body of the response.
func use(t *testing.T, s *Server, route, token, body string) (int, string) {
	t.Helper()
	method, path, found := strings.Cut(route, " ")
	port := s.c.Port + AdminOffset
	if !found {
		method = http.MethodPost
		path = route
		port = s.c.Port
	}
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+hostPort(DefaultBind, port)+strings.TrimSuffix(path, "{$}"), strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	if token != "" {
		req.Header.Set(access.TokenHeader, token)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	response, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(response)
}

// With a token file, every route requires a token of its role. The test enumerates the routes, so
// it also covers new ones.
func TestEveryRouteRequiresAToken(t *testing.T) {
	t.Parallel()
	defer http.DefaultClient.CloseIdleConnections()
	path := filepath.Join(t.TempDir(), "tokens")
	tokens := tokenFile(t, path, "check", "read", "steer", "admin")
	s := start(t, Config{Name: "a", Port: freeBasePort(t), GRPC: true, TokenFile: path})
	defer s.Close()
	for p := range s.doors.routes() {
		if _, listed := access.Routes[p]; !listed {
			t.Errorf("%s is not in access.Routes", p)
		}
	}

	spend := `{"checks":[{"key":"k","limits":["1/1h"]}]}`
	for route, r := range access.Routes {
		if strings.Contains(route, ".") {
			continue // a gRPC service: TestEveryMethodRequiresAToken covers it
		}
		if r.Needs == access.Region {
			continue // this node has no such route: TestOnlyRegionsUseTheirRoute covers it
		}
		body := `{"key":"k","limits":["9/1h"]}`
		if route == "/v1/check" {
			body = spend
		}
		for _, token := range []string{"", "stint_WRONG"} {
			if status, response := use(t, s, route, token, body); (status == http.StatusUnauthorized) == r.Open {
				t.Errorf("%s with the token %q: %d %s; want 401 unless the route is open", route, token, status, response)
			}
		}
		other := "check"
		if r.Needs == access.Check {
			other = "steer"
		}
		if status, response := use(t, s, route, tokens[other], body); (status == http.StatusForbidden) == r.Open {
			t.Errorf("%s with the role %s: %d %s; want 403 unless the route is open", route, other, status, response)
		}
	}
	if status, list := use(t, s, "GET /v1/steering", tokens["read"], ""); status != http.StatusOK || !strings.Contains(list, `"records":[]`) {
		t.Errorf("after rejected requests: %d %s; want no records", status, list)
	}
	if _, response := use(t, s, "/v1/check", tokens["check"], spend); !strings.Contains(response, `"allowed":true`) {
		t.Errorf("check after rejected requests = %s; want it allowed", response)
	}

	// The name of the token is the author.
	if status, response := use(t, s, "PUT /v1/blocks", tokens["steer"], `{"key":"k"}`); status != http.StatusOK || !strings.Contains(response, `"the-steer"`) {
		t.Errorf("a block: %d %s; want 200 with the token's name as the author", status, response)
	}
}

// A token that is removed from the file stops working, even on an open connection whose headers the
// node has cached.
func TestRemovedTokenStopsWorking(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	old := tokenFile(t, path, "check")["check"]
	s := start(t, Config{Name: "a", Port: freeBasePort(t), TokenFile: path})
	defer s.Close()
	connect := func(token string) (*client.Client, func() error) {
		c := patientClient(t, s, client.Config{Token: token})
		return c, func() error {
			_, err := c.Allow(context.Background(), "k", "1000/1h")
			return err
		}
	}
	c, check := connect(old)
	defer c.Close()
	for range 20 {
		if err := check(); err != nil {
			t.Fatal(err)
		}
	}
	next := tokenFile(t, path, "check")["check"]
	s.Reload()
	if err := check(); err == nil || !strings.Contains(err.Error(), "Config.Token") {
		t.Errorf("with the old token: %v; want an error that mentions Config.Token", err)
	}
	c, check = connect(next)
	defer c.Close()
	if err := check(); err != nil {
		t.Errorf("with the new token: %v; want no error", err)
	}
}

// Ports that other hosts reach without a token are reported. Loopback ports and those with tokens
// are not.
func TestOpenPorts(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	tokenFile(t, path, "check")
	for _, c := range []struct {
		bind, admin, tokens string
		insecure            bool
		open, told          int
	}{
		{"127.0.0.1", "127.0.0.1", "", true, 0, 0},
		{"0.0.0.0", "0.0.0.0", "", false, 0, 0},
		{"0.0.0.0", "127.0.0.1", "", true, 1, 2},
		{"10.0.0.1", "::", "", true, 2, 3},
		{"0.0.0.0", "0.0.0.0", path, true, 0, 0},
	} {
		config := Config{Bind: c.bind, AdminBind: c.admin, TokenFile: c.tokens, Insecure: c.insecure}
		if err := config.fill(); err != nil {
			t.Fatal(err)
		}
		s, err := config.newAccess()
		open := 0 // without the ports for nodes
		for _, p := range s.open {
			if strings.Contains(p.hint, "--token-file") {
				open++
			}
		}
		if err != nil || open != c.open || len(s.describeOpen()) != c.told {
			t.Errorf("open ports = %[2]q, %[3]v; want those of the case %+[1]v", c, s.describeOpen(), err)
		}
	}
}

// Tokens require a secret, so that the peer and gossip ports cannot bypass them.
func TestTokensRequireASecret(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tokens")
	tokenFile(t, path, "check")
	if _, err := Start(Config{Name: "a", Port: freeBasePort(t), TokenFile: path, Join: []string{"127.0.0.1:1"}}); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "--secret-file") {
		t.Errorf("a cluster with tokens and no secret: %v; want an ErrConfig that mentions --secret-file", err)
	}
	s := start(t, Config{Name: "a", Port: freeBasePort(t), TokenFile: path})
	defer s.Close()
	if n := s.peerStats().SecretsAccepted; n != 1 {
		t.Errorf("a single node with tokens accepts %d secrets, want one of its own", n)
	}
	if err := s.SetSecrets(nil, nil); err != nil {
		t.Errorf("SetSecrets(nil, nil) on a reload = %v; want nil", err)
	}
}
