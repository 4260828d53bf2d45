package denialservice

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/wiretest"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
)

// startCluster starts a service for each name. Queries to any other member of the view fail.
func startCluster(t *testing.T, view *members.View, names ...string) map[string]*Service {
	services, tasks := map[string]*Service{}, wait.NewTasks()
	t.Cleanup(tasks.End)
	query := func(_ context.Context, member string, _ peer.QueryKind, request []byte) ([]byte, error) {
		if services[member] == nil {
			return nil, errors.New("no connection")
		}
		return peerjson.Handler(peerjson.MaxValues, services[member].handle)(peer.Member{}, request)
	}
	for i, name := range names {
		services[name] = Start(Config{
			Name: name, Store: denials.NewStore(uint64(i+1), 1<<20, time.Now()), Replicates: true,
			View: func() *members.View { return view }, Query: query, Tasks: tasks, Log: slog.New(slog.DiscardHandler),
		})
	}
	return services
}

func member(name string, startID uint64) members.Member {
	return members.Member{Name: name, StartID: startID, State: members.Alive}
}

var ann = []overrides.Record{{Key: "user=ann"}}

func TestAnotherMemberKeepsACopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		view := &members.View{Members: []members.Member{member("a", 1), member("b", 2)}}
		services := startCluster(t, view, "a", "b")
		for want := range int64(3) {
			services["b"].config.Store.Add([]byte("user=ann"), []denials.Denial{{Key: []byte("ip=192.0.2.1")}}, time.Now())
			time.Sleep(2 * saveInterval)
			synctest.Wait()
			copies := services["a"].config.Store.Search(func(string) bool { return true })
			if got := denials.NewReport(nil, []*denials.Batch{copies}, time.Now()).Callers; len(got) != 1 || got[0].Denied != want+1 {
				t.Errorf("the other member has %+v, want %d denials", got, want+1)
			}
		}
	})
}

func TestAReportNamesTheNodesThatItLacks(t *testing.T) {
	view := &members.View{Members: []members.Member{member("a", 1), member("down", 3)}}
	got := startCluster(t, view, "a")["a"].Search(t.Context(), ann).Lacks
	want := []string{"denials at nodes that did not respond may be missing: down"}
	if !slices.Equal(got, want) {
		t.Errorf("the report lacks %q, want %q", got, want)
	}
}

func TestRecordedMessages(t *testing.T) { wiretest.JSON[request](t, "request") }
