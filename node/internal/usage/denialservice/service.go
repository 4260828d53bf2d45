// Package denialservice saves a node's denials, copies them to one other member, and searches those of the
// whole cluster. Package denials has the data.
package denialservice

import (
	"io"
	"log/slog"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
)

const (
	// saveInterval is how often changes are saved and copied. A crash loses the denials of that time.
	saveInterval = 10 * time.Second
	// expiryInterval is how often the memory of old denials is freed.
	expiryInterval = 10 * time.Minute
)

// A Config says for which node a Service works.
type Config struct {
	Name  string
	Store *denials.Store
	Data  string // the data directory; if it is empty, the denials are only in memory
	// Replicates says that another member keeps a copy while the node runs.
	Replicates bool
	View       func() *members.View
	Query      peerjson.Client
	Tasks      *wait.Tasks
	Log        *slog.Logger
}

// A Service has the goroutines and the connections that a store needs.
type Service struct {
	config Config
	file   *file        // nil without Config.Data
	saver  *saver.Saver // nil without Config.Data
	// replica is the start of the member that has this node's logs, or 0. Only replicate uses it.
	replica uint64
}

// Start begins to load, save and copy the denials. Call HandOver and then Stop to end it.
func Start(c Config) *Service {
	s := &Service{config: c}
	if c.Data != "" {
		s.file = &file{path: datafile.Denials.Path(c.Data, c.Name), store: c.Store, log: c.Log, loaded: make(chan struct{})}
		s.saver = saver.Start(saver.Config{What: "recent denials", Every: saveInterval, Save: s.file.save, Log: c.Log})
	}
	c.Tasks.Every(expiryInterval, func() { c.Store.Expire(time.Now()) })
	if c.Replicates {
		c.Tasks.Every(saveInterval, func() { s.replicate(c.Tasks.Running) })
	}
	return s
}

// Stop saves the denials for the last time. It logs a failure.
func (s *Service) Stop() { _ = s.saver.Stop(saver.StopTimeout) }

// SaveFailure returns why the latest save of the denials has failed, or nil.
func (s *Service) SaveFailure() error { return s.saver.Failure() }

// CopyFile writes the file for a backup, to the writer that begin returns. It requires Config.Data.
func (s *Service) CopyFile(begin func(size int64) (io.Writer, error)) error {
	return s.file.backUp(begin)
}

// A request is a peer.QueryDenials. It has either copies to keep, or the callers to search for.
type request struct {
	Copies  *denials.Batch `json:"copies,omitempty"`
	Callers []caller       `json:"callers,omitempty"`
}

// A caller is a key, or a group of keys such as a network.
type caller struct {
	Key     string `json:"key"`
	IsGroup bool   `json:"group,omitempty"`
}

// HandleQueries makes the node respond to its peers.
func (s *Service) HandleQueries(server *peer.Server) {
	server.HandleQuery(peer.QueryDenials, peerjson.Handler(peerjson.MaxValues, s.handle))
}

func (s *Service) handle(_ peer.Member, q *request) (*denials.Batch, error) {
	if q.Copies != nil {
		s.config.Store.Merge(q.Copies, time.Now())
		return new(denials.Batch), nil
	}
	if err := s.file.awaitLoaded(); err != nil {
		return nil, err
	}
	return s.config.Store.Search(matcherOf(q.Callers)), nil
}

// matcherOf returns a function that reports whether a key is one of the callers.
func matcherOf(callers []caller) func(key string) bool {
	keys := map[string]bool{}
	var groups []overrides.Record
	for _, c := range callers {
		keys[c.Key] = true
		if c.IsGroup {
			groups = append(groups, overrides.Record{Key: c.Key, Group: true})
		}
	}
	isInGroup := overrides.Applies(groups)
	return func(key string) bool { return keys[key] || (isInGroup != nil && isInGroup(key)) }
}
