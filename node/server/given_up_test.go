package server

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func reasonsOf(gaps []HistoryGap) (reasons []string) {
	for _, gap := range gaps {
		reasons = append(reasons, gap.Reason)
	}
	return reasons
}

func lastHour(t *testing.T, s *Server) HistoryResult {
	return s.History(t.Context(), &HistoryQuery{From: time.Now().Add(-time.Hour), To: time.Now()})
}

func TestOnlyALongWaitOfAGatewayIsAGap(t *testing.T) {
	for name, c := range map[string]struct {
		waited         time.Duration
		gaps, accepted int
	}{
		"its client has left":    {40 * time.Millisecond, 0, 0},
		"a timeout for a moment": {300 * time.Millisecond, 0, 1},
		"a stall":                {3 * time.Second, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, err := Start(Config{Name: "a", NoNetwork: true, Data: t.TempDir(), Log: quiet})
				if err != nil {
					t.Fatal(err)
				}
				defer s.Close()
				time.Sleep(time.Minute)
				s.givenUp.Note(c.waited)
				time.Sleep(10 * time.Second)
				if r := lastHour(t, s); len(r.Gaps) != c.gaps || len(r.Accepted) != c.accepted {
					t.Errorf("the gaps are %q, and the accepted ones %q; want %d and %d", reasonsOf(r.Gaps), reasonsOf(r.Accepted), c.gaps, c.accepted)
				}
			})
		})
	}
}

func TestARestartOfTheOnlyNodeIsAGapOnlyBehindAGateway(t *testing.T) {
	for name, c := range map[string]struct {
		request func(*Server)
		want    []string
	}{
		"a gateway": {
			func(s *Server) { callDoor(s.doors.auth.Handle, "GET", "/v1/auth", "") },
			[]string{"no node was running, so a gateway may have let requests pass"},
		},
		"a program": {func(s *Server) { s.Allow("ann", "9/1m") }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				file := filepath.Join(t.TempDir(), "api.yaml")
				if err := os.WriteFile(file, []byte("name: api\nkey: [ip]\nrules: { all: { limits: 9/1m } }\n"), 0o600); err != nil {
					t.Fatal(err)
				}
				config := Config{Name: "a", NoNetwork: true, Data: t.TempDir(), Policies: []string{file}, Log: quiet}
				var s *Server
				for _, isRestart := range []bool{false, true} {
					var err error
					if s, err = Start(config); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Minute)
					if !isRestart {
						c.request(s) // the stop follows at once
						s.Close()
						time.Sleep(time.Minute)
					}
				}
				defer s.Close()
				if got := reasonsOf(lastHour(t, s).Gaps); !slices.Equal(got, c.want) {
					t.Errorf("the gaps are %q, want %q", got, c.want)
				}
			})
		})
	}
}
