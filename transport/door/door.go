package door

import (
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/door/refusal"
	"github.com/stint-limiter/stint/transport/policy"
)

// A Config configures an integration. Only Checker is required.
type Config struct {
	// Checker decides the checks. It is a node or a client of a cluster.
	Checker transport.Checker
	// Policies returns the active policies. It is called once per request, concurrently, and
	// returns a new slice after a reload. If nil, there are no policies.
	Policies func() []*policy.Policy
	// Defaults returns those of Policies that apply to a request that names none. An integration that takes one
	// policy accepts the request only if there is just one. If nil, all apply.
	// The Go middleware ignores it, because its requests never name a policy.
	Defaults func() []*policy.Policy
	// Clock provides the timestamps in responses, through its Wall method. If nil, a new clock is
	// used.
	Clock *transport.Clock
	// FailureMode applies to a request whose policy cannot be applied in full (policy.ErrKeys,
	// policy.ErrLimits). It does not apply when no node can decide: the Checker then uses the
	// rule's failure mode.
	FailureMode transport.Mode
	// Bodies is the memory budget for request bodies that are buffered so that the policy can
	// inspect them. Bodies of up to request.SmallBody need none. When the budget is exhausted, slow
	// uploads are evicted (see budget.Transfer), or else the response is 503. If nil, the middleware
	// uses a budget of 256 MiB.
	Bodies *budget.Share
	// Requests is the budget for concurrent requests, if there is one. Requests queued by rules
	// with `delay` may use up to a quarter of it.
	Requests *budget.Share
	// Stopping is closed when the server shuts down. Requests that are queued by rules with `delay`
	// then get a 503. It may be nil.
	Stopping <-chan struct{}
	// MaxBody is the maximum number of body bytes read to find the fields that a policy uses. Zero
	// means request.DefaultMaxBody.
	MaxBody int64
	// Log receives messages for operators. If nil, the middleware uses slog.Default(), and others discard them.
	Log *slog.Logger
	// Latency receives the time that the Checker takes for each request. It may be nil.
	Latency *Histogram
	// Tracer records a span for each decision. It may be nil.
	Tracer Tracer
	// Refused is told of each request that is not decided because it is invalid. It may be nil.
	Refused refusal.Func

	fetchesKeys bool // Policies is already wrapped by fetchingKeys
}

// Filled returns c with defaults for its unset fields. It panics if Checker is nil.
func (c Config) Filled() Config {
	if c.Checker == nil {
		panic("door: Config.Checker is nil")
	}
	if c.Policies == nil {
		c.Policies = func() []*policy.Policy { return nil }
	}
	if c.Clock == nil {
		c.Clock = transport.NewClock()
	}
	c.Clock = c.Clock.Wall() // even if the program passes its node's clock
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	if !c.fetchesKeys {
		c.Policies = fetchingKeys(c.Policies, c.Log)
		c.fetchesKeys = true
	}
	return c
}

// Unnamed returns the policies for a request that names none, at an integration that can apply several.
func (c *Config) Unnamed() []*policy.Policy {
	if c.Defaults != nil {
		return c.Defaults()
	}
	return c.Policies()
}

// Named returns the one of the loaded policies that has a name. An empty name selects the default policy. Errors
// list up to ten of the policies.
func (c *Config) Named(policies []*policy.Policy, name string) (*policy.Policy, error) {
	p, err := c.pick(policies, name)
	if err != nil {
		return nil, refusal.OfPolicy(err)
	}
	return p, nil
}

func (c *Config) pick(policies []*policy.Policy, name string) (*policy.Policy, error) {
	if len(policies) == 0 {
		return nil, fmt.Errorf("no policy is loaded; start the server with --policy FILE")
	}
	if name == "" {
		defaults := policies
		if c.Defaults != nil {
			defaults = c.Defaults()
		}
		switch len(defaults) {
		case 0:
			return nil, fmt.Errorf("no policy is loaded for requests that name none; set policy to one of: %s", names(policies))
		case 1:
			return defaults[0], nil
		}
		return nil, fmt.Errorf("several policies are loaded; set policy to one of: %s", names(policies))
	}
	for _, p := range policies {
		if p.Name == name {
			return p, nil
		}
	}
	return nil, fmt.Errorf("unknown policy %s; loaded: %s", Quote(name), names(policies))
}

func names(policies []*policy.Policy) string {
	const maxListed = 10
	var all []string
	for _, p := range policies[:min(len(policies), maxListed)] {
		all = append(all, p.Name)
	}
	if len(policies) > maxListed {
		return fmt.Sprintf("%s and %d more", strings.Join(all, ", "), len(policies)-maxListed)
	}
	return strings.Join(all, ", ")
}

// Quote quotes untrusted input for an error message, truncated to 64 bytes.
func Quote[S string | []byte](s S) string {
	if len(s) > 64 {
		return strconv.Quote(string(s[:64])) + "…"
	}
	return strconv.Quote(string(s))
}

// Timeout converts timeout_ms to a duration. It returns an error unless ms is from 1 to 10000.
func Timeout(ms int64) (time.Duration, error) {
	if ms < transport.MinTimeout.Milliseconds() || ms > transport.MaxTimeout.Milliseconds() {
		return 0, fmt.Errorf("timeout_ms is %d; it must be from %d to %d",
			ms, transport.MinTimeout.Milliseconds(), transport.MaxTimeout.Milliseconds())
	}
	return time.Duration(ms) * time.Millisecond, nil
}
