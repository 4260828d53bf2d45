//go:build e2e

package security

import (
	"crypto/tls"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/node/access"
)

var (
	nodeCommand = regexp.MustCompile(`(?m)^[ $]*((?:\w+=\S+ )*stint (?:serve|proxy)\b(?:.*\\\n)*.*)`)
	// opensPorts matches the settings without which a node listens only on loopback.
	opensPorts = regexp.MustCompile(`(?i)[-_]bind\b|insecure`)
)

// moreSetups are common commands that no page has.
const moreSetups = `
stint serve --bind 0.0.0.0 --join n0,n1,n2 --secret-file secret --token-file tokens --zone eu-1a
stint serve --policy api.yaml --grpc --admin-bind 0.0.0.0 --token-file tokens
stint serve --bind 0.0.0.0 --secret-file secret --token-file tokens --tls-cert tls.pem
`

// exposingCommands returns the manual's commands that start a node for other hosts, each with a page that has it.
func exposingCommands(t *testing.T) map[string]string {
	commands := map[string]string{}
	texts := map[string]string{
		"the help":    kit.Output(t, kit.Binary, "help", "serve") + "\n" + kit.Output(t, kit.Binary, "help", "proxy"),
		"more setups": moreSetups,
	}
	for _, path := range manual.Files(t, ".md") {
		texts[path] = manual.Page(t, path)
	}
	for path, text := range texts {
		for _, match := range nodeCommand.FindAllStringSubmatch(text, -1) {
			if opensPorts.MatchString(match[1]) && path != "CHANGELOG.md" {
				commands[match[1]] = path
			}
		}
	}
	if len(commands) == 0 {
		t.Fatal("the manual has no command with --bind")
	}
	commands["stint serve --config /etc/stint/stint.yaml --secret-file secret"] = "docs/deploy/stint.yaml"
	return commands
}

// asReader runs its argument on a machine that has the files of the working directory where the manual expects them.
const asReader = `
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /var/lib
mount -t tmpfs tmpfs /etc
mkdir /run/secrets /etc/stint
cp secret /run/secrets/stint
cp hosts /etc
cp stint.yaml policy.yaml tokens /etc/stint
eval "exec env $1"`

func TestTheManualsCommandsKeepOtherHostsOut(t *testing.T) {
	t.Parallel()
	commands := exposingCommands(t)
	hosts := kit.NewNet(t, len(commands)+1).Hosts
	stranger := hosts[len(commands)]
	token, tokenLine, err := access.New("ops", access.Admin|access.Region)
	if err != nil {
		t.Fatal(err)
	}
	for i, command := range slices.Sorted(maps.Keys(commands)) {
		t.Run(commands[command], func(t *testing.T) {
			t.Log(command)
			host, dir, ca := hosts[i], t.TempDir(), kit.NewCA(t, "ca")
			cert, key, err := ca.Sign("node", time.Now().Add(time.Hour), net.ParseIP(host.IP))
			if err != nil {
				t.Fatal(err)
			}
			const policy = "name: api\nkey: [ip]\nrules: { all: { limits: 5/1m } }"
			for name, text := range map[string]string{
				"api.yaml": policy, "policy.yaml": policy, "stint.yaml": manual.Page(t, "docs/deploy/stint.yaml"),
				"secret": "the secret of this test", "hash-key": "the hash key of this test",
				"tokens": tokenLine, "region.token": token, "tls.pem": kit.Output(t, "cat", cert, key),
				"hosts": host.IP + " n0 n1 n2\n",
			} {
				kit.WriteFile(t, filepath.Join(dir, name), text)
			}
			p, err := kit.NewGroup(t).Start(proc.Spec{
				Name: "node", Dir: dir, Path: "ip", Args: []string{"netns", "exec", host.Namespace, "unshare", "--mount", "sh", "-ec", asReader, "sh", command},
				// The other members do not exist, and the test need not wait for a drain.
				Env: []string{"PATH=" + filepath.Dir(kit.Binary) + ":" + os.Getenv("PATH"), "STINT_FIRST=true", "STINT_DRAIN=0s"},
			})
			if err != nil {
				t.Fatal(err)
			}
			kit.Within(t, time.Minute, func() error {
				if !p.Running() {
					t.Fatalf("the node has exited:\n%s", p.Tail(50))
				}
				return kit.Unless(strings.Contains(p.Tail(50), "node started"), "the node has not started:\n%s", p.Tail(50))
			})

			n, scheme := &proc.Node{Process: p, Host: host.IP, Port: 7070}, "http://"
			if strings.Contains(command, "--tls-cert") {
				scheme = "https://"
			}
			client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool(), MinVersion: tls.VersionTLS12}}}
			defer client.CloseIdleConnections()
			wantRefusals(t, client, scheme+n.Admin(), isAdminRoute)
			wantRefusals(t, client, scheme+n.Checks(), func(pattern string) bool {
				return slices.Contains([]string{"/v1/check", "/v1/auth", "/v1/begin", "/v1/records"}, pattern)
			})
			why := "give all nodes the same --secret-file"
			if !strings.Contains(p.Tail(50), `"gossip":"0.0.0.0:`) {
				why = "refused the connection"
			}
			awaitRejection(t, stranger, 8000+10*i, n, why)
		})
	}
}

// Without tokens, only the address on which a container's ports are published keeps other hosts out.
func TestContainersPublishNodePortsOnlyOnLoopback(t *testing.T) {
	t.Parallel()
	published := regexp.MustCompile(`(?:-p |")([^\s"]*):707[0-5]\b`)
	for _, path := range []string{"compose.yaml", "docs/deploy/compose.yaml", "docs/start/install.md"} {
		matches := published.FindAllStringSubmatch(manual.Page(t, path), -1)
		if len(matches) == 0 {
			t.Errorf("%s publishes no port", path)
		}
		for _, match := range matches {
			if !strings.HasPrefix(match[1], "127.0.0.1:") {
				t.Errorf("%s publishes %s, want it on 127.0.0.1", path, match[0])
			}
		}
	}
}
