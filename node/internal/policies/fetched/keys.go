package fetched

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/jwt/jwks"
)

const (
	saveInterval = time.Second
	// reviewInterval is how soon after a change of keys or policies the rejected tokens are verified again.
	reviewInterval = time.Second
	// pullInterval is how often a node that cannot fetch keys queries its peers.
	pullInterval = 5 * time.Second
	// pullTimeout bounds one round of queries, and so how long they delay a start.
	pullTimeout = time.Second
	// peersPerPull bounds the queries of a round, so that an outage costs a large cluster little.
	peersPerPull = 3
)

// A KeysConfig says for which node Keys works.
type KeysConfig struct {
	Name string
	Data string // the data directory; if it is empty, the keys are not saved
	// Store is the one that Fetchers use.
	Store    *jwks.Store
	Fetchers []*jwks.Fetcher
	Policies func() []*policy.Policy
	Log      *slog.Logger
}

// Keys connects a node's store of keys to its disk and its peers. The node asks its peers when it starts, and while a
// provider does not respond.
type Keys struct {
	config       KeysConfig
	path         string
	saver        *saver.Saver // nil until Start, and without a data directory
	savedVersion uint64

	query     peerjson.Client
	livePeers func() []string
}

// keySets is the file, and the response to peer.QueryKeys.
type keySets struct {
	Sets []jwks.StoredSet `json:"sets"`
}

// A keysRequest is the body of peer.QueryKeys.
type keysRequest struct {
	// Known says when each set that the sender has was fetched. The response has only newer ones.
	Known map[string]int64 `json:"known"`
}

// OpenKeys loads the saved keys. A file that cannot be read prevents nothing, because the keys can be
// fetched again.
func OpenKeys(c KeysConfig) *Keys {
	k := &Keys{config: c}
	if c.Data == "" {
		return k
	}
	k.path = datafile.Keys.Path(c.Data, c.Name)
	var saved keySets
	text, err := os.ReadFile(k.path)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.Log.Warn("cannot read the saved JWT keys", "file", k.path, "error", err, "hint", "the node gets them from the providers or its peers")
	}
	c.Store.Merge(saved.Sets)
	_, k.savedVersion = c.Store.All()
	return k
}

// Start begins to save the keys. Call it before Pull and Run.
func (k *Keys) Start(query peerjson.Client, livePeers func() []string) {
	k.query, k.livePeers = query, livePeers
	if k.path != "" {
		k.saver = saver.Start(saver.Config{What: "JWT keys", Every: saveInterval, Save: k.save, Log: k.config.Log})
	}
}

// Stop saves the keys for the last time. It logs a failure.
func (k *Keys) Stop() { _ = k.saver.Stop(saver.StopTimeout) }

// SaveFailure returns why the latest save of the keys has failed, or nil.
func (k *Keys) SaveFailure() error { return k.saver.Failure() }

func (k *Keys) save(time.Time, bool) error {
	sets, version := k.config.Store.All()
	if version == k.savedVersion {
		return nil
	}
	err := datafile.Replace(k.path, func(w io.Writer) error { return json.NewEncoder(w).Encode(keySets{sets}) })
	if err == nil {
		k.savedVersion = version
	}
	return err
}

// Run periodically calls Pull and reviews the rejected tokens, until running ends.
func (k *Keys) Run(running context.Context) {
	tick := time.NewTicker(pullInterval)
	defer tick.Stop()
	review := wait.Next(reviewInterval)
	for {
		select {
		case <-running.Done():
			return
		case <-tick.C:
			k.Pull(running)
		case <-review:
			review = wait.Next(reviewInterval)
			k.review(false)
		}
	}
}

// ReviewLast fetches the keys that tokens have asked for, and reviews the rejected tokens, which do
// not outlive the process. Call it after the last request, while usage can still be recorded.
func (k *Keys) ReviewLast(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, min(timeout, pullTimeout))
	defer cancel()
	for _, f := range slices.Compact(slices.Clone(k.config.Fetchers)) {
		f.RefreshWanted(ctx)
	}
	k.review(true)
}

func (k *Keys) review(isLast bool) {
	for _, p := range k.config.Policies() {
		p.ReviewRejectedTokens(isLast)
	}
}

// Pull takes newer keys from some peers, if the node lacks an issuer's keys or cannot refresh them.
func (k *Keys) Pull(ctx context.Context) {
	if !k.needsKeys() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pullTimeout)
	defer cancel()
	peers := k.livePeers()
	rand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	q := keysRequest{Known: map[string]int64{}}
	own, _ := k.config.Store.All()
	for _, set := range own {
		q.Known[set.ID] = set.FetchedMS
	}
	// A peer that fails has an empty response.
	responses, _ := peerjson.QueryAll[keySets](ctx, k.query, peers[:min(len(peers), peersPerPull)], peer.QueryKeys, q, peerjson.MaxValues)
	for _, response := range responses {
		k.config.Store.Merge(response.Sets)
	}
	for _, f := range k.config.Fetchers {
		f.UseStored()
	}
}

func (k *Keys) needsKeys() bool {
	isLacking := func(i policy.IssuerStatus) bool { return !i.HasSecretFile && (i.Keys == 0 || i.Err != nil) }
	return slices.ContainsFunc(k.config.Policies(), func(p *policy.Policy) bool { return slices.ContainsFunc(p.IssuerStatuses(), isLacking) })
}

// HandleQueries makes the node respond to peer.QueryKeys.
func (k *Keys) HandleQueries(server *peer.Server) {
	server.HandleQuery(peer.QueryKeys, peerjson.Handler(peerjson.MaxValues, k.handleRequest))
}

func (k *Keys) handleRequest(_ peer.Member, q *keysRequest) (keySets, error) {
	sets, _ := k.config.Store.All()
	return keySets{slices.DeleteFunc(sets, func(set jwks.StoredSet) bool { return set.FetchedMS <= q.Known[set.ID] })}, nil
}
