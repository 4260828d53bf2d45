package server

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/testing/certs"
)

// storedRegions are the directories of a node in the region eu, which stopped while the region us was
// away. It had fetched the keys of storedIssuerPolicy.
var storedRegions = []string{"add7aed7-region", "3430809e-region", "bf2cc478-region", "4bc29363-region", "c3398d46-region", "2fbc6eb8-region", "1e7d7152-region", "55cca6e4-region"}

const storedIssuerPolicy = `name: api
jwt: [{ issuer: "https://id.example.com/", audience: api, jwks_url: "http://127.0.0.1:7930/keys.json" }]
attributes: { user: { claim: sub } }
rules: { all: { key: [user], limits: 3/1d } }
`

// storedIssuerToken is for the user ann, and expires in 2100.
const storedIssuerToken = "eyJhbGciOiJFZERTQSIsImtpZCI6ImsxIiwidHlwIjoiSldUIn0." +
	"eyJpc3MiOiJodHRwczovL2lkLmV4YW1wbGUuY29tLyIsImF1ZCI6ImFwaSIsInN1YiI6ImFubiIsImV4cCI6NDEwMjQ0NDgwMH0." +
	"xvm7iZVjSRXwznkQVON7zeeZ6GSKgl2WC3bu8ChKhjvgxjwY2Zuu1UzFBgfZWQqMNLra5ZcYYIZ91xPzbIS7AA"

// withStoredRegions starts the stored node and a new one in the region us, on a network without the issuer.
func withStoredRegions(t *testing.T, directories []string, test func(t *testing.T, eu, us *Server)) {
	for _, directory := range directories {
		t.Run(directory, func(t *testing.T) {
			both, _ := regionConfig(t, "eu=https://10.0.0.1:7070", "us=https://10.0.0.2:7070")
			both.Name, both.Port = "n0", 7070
			both.Policies = []string{filepath.Join(t.TempDir(), "api.yaml")}
			if err := os.WriteFile(both.Policies[0], []byte(storedIssuerPolicy), 0o600); err != nil {
				t.Fatal(err)
			}
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(storedAt[directory]))
				authority, err := certs.New(t.TempDir(), "ca")
				if err != nil {
					t.Fatal(err)
				}
				both.RegionCA = authority.CA()
				both.TLSCert, both.TLSKey, err = authority.Sign("node", time.Now().Add(time.Hour), net.IPv4(10, 0, 0, 1), net.IPv4(10, 0, 0, 2))
				if err != nil {
					t.Fatal(err)
				}
				network := simnet.New(1)
				startIn := func(region, ip, data string) *Server {
					c := both
					c.Region, c.Data = region, data
					c.Network, c.Bind, c.AdminBind = network.Host(ip), ip, ip
					return start(t, c)
				}
				defer time.Sleep(time.Minute) // for the HTTP servers' idle goroutines
				us := startIn("us", "10.0.0.2", "")
				defer us.Close()
				eu := startIn("eu", "10.0.0.1", unpackStored(t, directory))
				defer eu.Close()
				test(t, eu, us)
			})
		})
	}
}

func TestRegionQueuesOfReleasesAreSent(t *testing.T) {
	withStoredRegions(t, storedRegions, func(t *testing.T, eu, us *Server) {
		time.Sleep(10 * time.Second)
		for _, c := range []struct {
			what, key string
			at        *Server
			want      int64
		}{
			{"hits that us had sent", "received", eu, 93},
			{"hits that eu had sent without an acknowledgment", "sent", us, 80},
			{"hits that eu had queued", "queued", us, 70},
			{"the same hits at eu", "queued", eu, 70},
		} {
			limits, err := c.at.limits.LimitsOf([]string{"100/1d"})
			if err != nil {
				t.Fatal(err)
			}
			request := transport.Request{Checks: []transport.Check{{Key: []byte(c.key), Limits: limits}}, Deadline: time.Now().Add(time.Second)}
			c.at.Check(&request)
			if got := request.Decisions[0].Remaining; int64(got) != c.want {
				t.Errorf("after %s, %d of 100 remain, want %d", c.what, got, c.want)
			}
		}
	})
}

func TestIssuerKeysOfReleasesOpen(t *testing.T) {
	withStoredRegions(t, storedRegions, func(t *testing.T, eu, _ *Server) {
		api := middleware.With(middleware.Config{Checker: eu, Policies: eu.Policies})(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		var got []int
		for range 4 {
			request, response := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
			request.Header.Set("Authorization", "Bearer "+storedIssuerToken)
			api.ServeHTTP(response, request)
			got = append(got, response.Code)
		}
		if want := []int{200, 200, 200, 429}; !slices.Equal(got, want) {
			t.Errorf("requests with a token under 3/1d, while the issuer is away: statuses %v, want %v", got, want)
		}
	})
}

func TestRegionRecordsOfReleasesOpen(t *testing.T) {
	withStoredRegions(t, storedRegions[1:], func(t *testing.T, eu, us *Server) { // the first has none
		started := time.Now().Truncate(time.Minute)
		time.Sleep(10 * time.Second)
		for _, s := range []*Server{eu, us} {
			all := s.manager.State().Facts.Memberships()
			for region, isRetired := range map[string]bool{"eu": false, "us": false, "ap": true} {
				if m, ok := all[region]; !ok || !m.Joined.Before(started) || m.Retired.IsZero() == isRetired {
					t.Errorf("%s has %+v for %s, want a join before %v, and retired=%t", s.c.Region, m, region, started, isRetired)
				}
			}
		}
		if !eu.manager.State().Facts.IsAdmitted("us", time.Now()) {
			t.Error("the consent to a join with us is gone")
		}
	})
}
