package knownrules

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/diagnosis/sentrules"
)

const day = 24 * time.Hour

// restart returns a catalog that has only the cluster's records.
func restart(stored *replica.Store) *Catalog {
	return &Catalog{Rules: sentrules.NewRegistry(), Direct: new(DirectSet), Store: stored, CounterKinds: func() []bucket.Limit { return nil }}
}

func newStore(changed func()) *replica.Store {
	store := replica.New(replica.Config{Node: 1, Changed: changed})
	store.Register(Kind)
	return store
}

func newCatalog() *Catalog { return restart(newStore(nil)) }

// see notes a check. Without a rule, it is a direct one.
func see(t *testing.T, catalog *Catalog, rule, text string) {
	t.Helper()
	parsed, err := bucket.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	l := transport.NewLimit("", transport.Inline, parsed)
	if rule == "" {
		catalog.Direct.Add(&l)
	} else {
		catalog.Rules.Label([]byte("code"), []byte(rule), []transport.Limit{l}, 1)
	}
}

func use(t *testing.T, catalog *Catalog, rule, text string) {
	t.Helper()
	see(t, catalog, rule, text)
	if err := catalog.Record(time.Now()); err != nil {
		t.Fatal(err)
	}
}

func knownAfterRestart(catalog *Catalog) (texts []string) {
	rules, direct := restart(catalog.Store).Known(time.Now(), nil)
	for _, r := range rules {
		texts = append(texts, r.Limits...)
	}
	for _, l := range direct {
		texts = append(texts, l.Text)
	}
	return texts
}

func TestALimitIsKnownWhileItsCountersCanLive(t *testing.T) {
	for _, c := range []struct {
		limit, override  string
		known, forgotten time.Duration // after its last use
	}{
		{"3/1m", "", day, 2 * day},
		{"3/7d", "", 7 * day, 30 * day},
		{"3/1m lockout=5d", "", 5 * day, 90 * day},
		{"3/1m", "9/7d", 7 * day, 30 * day},
	} {
		for _, rule := range []string{"login", ""} {
			synctest.Test(t, func(t *testing.T) {
				catalog := newCatalog()
				if c.override != "" {
					limit, _ := bucket.Parse(c.override)
					catalog.CounterKinds = func() []bucket.Limit { return []bucket.Limit{limit} }
				}
				for _, pause := range []time.Duration{0, 20 * time.Hour, 9 * time.Minute} { // the last use renews nothing
					time.Sleep(pause)
					use(t, catalog, rule, c.limit)
				}
				time.Sleep(c.known)
				catalog.Record(time.Now())
				if got := knownAfterRestart(catalog); len(got) != 1 {
					t.Errorf("%+v, rule %q: at first the cluster knows %q, want the limit", c, rule, got)
				}
				time.Sleep(c.forgotten - c.known)
				catalog.Record(time.Now())
				if got := knownAfterRestart(catalog); len(got) != 0 {
					t.Errorf("%+v, rule %q: in the end the cluster knows %q, want nothing", c, rule, got)
				}
			})
		}
	}
}

func TestABusyRuleIsWrittenEveryTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		writes, began := 0, time.Now()
		stored := newStore(func() { writes++ })
		for range 60 {
			use(t, restart(stored), "login", "5/1m")
			time.Sleep(time.Minute)
		}
		if got := restart(stored).Programs(time.Now()); writes != 6 || got[0].FirstUsed != began.UnixMilli() {
			t.Errorf("an hour takes %d writes and leaves %+v, want 6 and the first use", writes, got)
		}
	})
}

func TestTheLimitBeforeADeployEndsWithItsCounters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		catalog := newCatalog()
		use(t, catalog, "login", "5/1h")
		for _, step := range []struct {
			pause time.Duration
			want  []string
		}{{time.Hour, []string{"8/1m", "5/1h"}}, {2 * time.Hour, []string{"8/1m"}}} {
			time.Sleep(step.pause)
			use(t, catalog, "login", "8/1m")
			if got := knownAfterRestart(catalog); !slices.Equal(got, step.want) {
				t.Errorf("after another %v the cluster knows %q, want %q", step.pause, got, step.want)
			}
		}
	})
}

func TestRestartsDoNotMultiplyTheRecords(t *testing.T) {
	for name, c := range map[string]struct {
		check        func(i int) (rule, limit string)
		perRun, want int
	}{
		"names":          {func(i int) (string, string) { return fmt.Sprint("/items/", i), "5/1m" }, 300, 1000},
		"counts":         {func(i int) (string, string) { return "api", fmt.Sprint(i, "/1m") }, 8, 16},
		"windows":        {func(i int) (string, string) { return "api", fmt.Sprint("5/", i, "m") }, 10, 32},
		"direct windows": {func(i int) (string, string) { return "", fmt.Sprint("5/", i, "m") }, 100, 256},
		"direct counts":  {func(i int) (string, string) { return "", fmt.Sprint(i, "/1m") }, 3, 8},
	} {
		catalog := newCatalog()
		for run := range 5 {
			catalog = restart(catalog.Store)
			for i := range c.perRun {
				rule, limit := c.check(run*c.perRun + i + 1)
				see(t, catalog, rule, limit)
			}
			catalog.Record(time.Now())
		}
		use(t, catalog, "login", "3/1d")
		if got := len(knownAfterRestart(catalog)); got != c.want+1 {
			t.Errorf("many %s: the cluster knows %d limits, want %d and that of another rule", name, got, c.want)
		}
	}
}
