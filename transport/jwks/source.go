package jwks

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/stint-limiter/stint/transport/internal/sleep"
)

// A Source has the last good keys of one location. It is safe for concurrent use.
type Source struct{ r *refresher }

// Fixed returns a source whose keys never change.
func Fixed(keys *Set) *Source {
	r := &refresher{fetcher: new(Fetcher), attempted: make(chan struct{})}
	r.keys.Store(keys)
	close(r.attempted)
	return &Source{r}
}

// Keys returns the last good keys, or nil if none have been loaded. Unless the Fetcher is lazy, it
// never waits.
func (s *Source) Keys() *Set {
	r := s.r
	if r.fetcher.Lazy {
		r.lazyLoad.Do(func() {
			r.log(slog.LevelInfo, "loading JWT keys")
			r.refresh(r.fetcher.running)
		})
	}
	return r.keys.Load()
}

// Refetch requests an early fetch, because a token may be signed with a new key. It never waits,
// and any number of calls cause at most one fetch in five seconds.
func (s *Source) Refetch() {
	select {
	case s.r.demand <- struct{}{}:
	default:
	}
}

// Attempted returns a channel that is closed when the first attempt to load the keys has ended.
func (s *Source) Attempted() <-chan struct{} { return s.r.attempted }

// Err returns why the last attempt failed, or nil.
func (s *Source) Err() error {
	if err := s.r.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// A refresher loads the keys of one location. It is separate from its Source so that its goroutine
// does not keep the Source reachable.
type refresher struct {
	fetcher   *Fetcher
	at        Location
	source    weak.Pointer[Source] // protected by fetcher.mu
	demand    chan struct{}
	attempted chan struct{}
	lazyLoad  sync.Once
	loading   sync.Mutex // serializes refresh

	keys    atomic.Pointer[Set]
	failure atomic.Pointer[error]
}

func (r *refresher) run(ctx context.Context) {
	interval := refreshInterval
	if r.at.SecretFile != "" {
		interval = fileInterval
	}
	retryDelay := minRetryDelay
	var nextRefetch time.Time
	for {
		delay := interval
		if r.refresh(ctx) {
			retryDelay = minRetryDelay
		} else {
			delay = retryDelay
			retryDelay = min(2*retryDelay, maxRetryDelay)
		}
		select {
		case <-ctx.Done():
		case <-time.After(delay):
		case <-r.demand:
			_ = sleep.For(ctx, time.Until(nextRefetch)) // ctx is checked below
			nextRefetch = time.Now().Add(refetchInterval)
			r.dropDemand() // this fetch also serves the calls that came during the wait
		}
		if ctx.Err() != nil || r.fetcher.retire(r) {
			return
		}
	}
}

func (r *refresher) dropDemand() {
	select {
	case <-r.demand:
	default:
	}
}

// refresh makes one attempt, and reports whether it succeeded. It logs only changes.
func (r *refresher) refresh(ctx context.Context) bool {
	r.loading.Lock()
	defer r.loading.Unlock()
	previous := r.keys.Load()
	if previous == nil && r.failure.Load() == nil {
		defer close(r.attempted)
	}
	keys, err := r.fetcher.load(ctx, r.at)
	if err != nil {
		if r.failure.Swap(&err) == nil && !errors.Is(err, context.Canceled) {
			r.log(slog.LevelWarn, "cannot load JWT keys", "error", err, "has_keys", previous != nil,
				"hint", "the last good keys stay in use; without any, this issuer's tokens have no claims")
		}
		return false
	}
	changed := previous == nil || previous.Fingerprint != keys.Fingerprint
	if changed {
		r.dropDemand() // the tokens that caused it were compared with the previous keys
		r.keys.Store(keys)
	}
	if recovered := r.failure.Swap(nil) != nil; recovered || changed {
		r.log(slog.LevelInfo, "JWT keys loaded", "keys", len(keys.Keys))
	}
	return true
}

func (r *refresher) log(level slog.Level, message string, args ...any) {
	if log := r.fetcher.Log; log != nil {
		log.With("issuer", r.at.Issuer).Log(context.Background(), level, message, args...)
	}
}
