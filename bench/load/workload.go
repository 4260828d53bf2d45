package load

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// Terms are a key's limits and the hits of each check. The first limit denies first. The others are
// larger and never deny; Finish verifies their counts.
type Terms struct {
	Limits []string
	Hits   uint32

	limits []bucket.Limit
}

func newTerms(hits uint32, limits ...string) Terms {
	t := Terms{Limits: limits, Hits: hits}
	for _, text := range limits {
		l, err := bucket.Parse(text)
		if err != nil {
			panic(err) // the limits are constants in this file
		}
		t.limits = append(t.limits, l)
	}
	return t
}

// Count is the COUNT of the limit that denies first.
func (t *Terms) Count() uint32 { return t.limits[0].Count }

// due returns how many of the requested hits a single counter would admit: as many whole checks as
// fit in COUNT. The order does not matter, because all checks of a key have the same hits, or a
// multiple that fits.
func (t *Terms) due(requested uint64) uint64 { return min(requested, uint64(t.Count()/t.Hits*t.Hits)) }

// refilled returns how many hits a token bucket may have refilled since the first check. No other
// algorithm refills during a run.
func (t *Terms) refilled(since time.Duration) uint64 {
	l := t.limits[0]
	if l.Algorithm != bucket.TokenBucket {
		return 0
	}
	return uint64(float64(l.Count) * float64(since.Milliseconds()) / float64(l.Window))
}

// Keys is the default number of keys of a workload.
const Keys = 100_000

// maxKeys is the number of keys that fit in the placeholder's digits.
const maxKeys = 100_000_000

// A Workload defines the keys and their limits. It is immutable, and shared by all callers.
type Workload struct {
	Name  string
	Batch int     // checks of one request
	Keys  int     // how many distinct keys there are, numbered from 0
	Terms []Terms // key k is checked with Terms[k % len(Terms)]
	About string  // one line for help
	// Fill is true if the name specifies the number of keys. Every key then gets a counter before
	// the measurement.
	Fill bool

	// seq is the order of the keys. Each caller starts at a different position and wraps around. It
	// is precomputed, so that drawing keys costs nothing during the measurement. If it is nil, each
	// caller has one key of its own.
	seq []uint32
}

// seqLen is long enough for 100,000 keys to occur 5 times each, and short enough to stay in the CPU
// cache. Workloads with more keys get a longer sequence.
const seqLen = 1 << 19

// workloads lists the workloads. The limits are chosen so that uniform keys are mostly admitted,
// the head of zipf reaches its limit and the tail does not, the hot key lasts until Finish, and the
// keys of over are denied almost immediately.
var workloads = []Workload{
	{Name: "uniform", Keys: Keys, Terms: []Terms{newTerms(1, "100000/1h")}, About: "every key is as likely as any other"},
	{Name: "zipf", Keys: Keys, Terms: []Terms{newTerms(1, "1000/1h")},
		About: "key k is checked in proportion to 1/(k+1)^1.1: only a few keys exceed their limit"},
	{Name: "hot", Keys: Keys, Terms: []Terms{newTerms(1, "1000000000/1h")},
		About: "90 % of the checks are for one key that is not over"},
	{Name: "over", Keys: 0, Terms: []Terms{newTerms(1, "100/1h")}, About: "every caller has one key, and is far over its limit"},
	{Name: "mixed", Keys: Keys, About: "keys as in zipf; all algorithms, up to 3 limits a key and 5 hits a check", Terms: []Terms{
		newTerms(1, "5000/1h"),
		newTerms(2, "5000/1h", "20000/1d"),
		newTerms(3, "5000/366d token_bucket"), // one hit comes back in an hour and three quarters
		newTerms(1, "5000/366d fixed_window"),
		newTerms(5, "5000/366d token_bucket", "20000/2h", "30000/366d fixed_window"),
	}},
}

// Help has a line for each workload.
func Help() string {
	var b strings.Builder
	for _, w := range workloads {
		fmt.Fprintf(&b, "  %-8s %s\n", w.Name, w.About)
	}
	return b.String()
}

// NewWorkload returns the named workload with batch checks per request. The name may include the
// number of keys, as in uniform:1000000 or uniform:1m. The same seed gives the same sequence of
// keys.
func NewWorkload(name string, batch, callers int, seed uint64) (*Workload, error) {
	base, number, numbered := strings.Cut(name, ":")
	i := slices.IndexFunc(workloads, func(w Workload) bool { return w.Name == base })
	if i < 0 {
		return nil, fmt.Errorf("no workload is called %q; there are\n%s", base, Help())
	}
	const maxBatch = 1000 // checks of a request; transport.MaxChecks
	if batch < 1 || batch > maxBatch || callers < 1 {
		return nil, fmt.Errorf("workload %s with %d checks a request and %d callers: want 1 to %d checks, and a caller",
			name, batch, callers, maxBatch)
	}
	w := workloads[i]
	w.Batch, w.Fill = batch, numbered
	if numbered {
		var err error
		w.Keys, err = parseKeys(number)
		if err != nil || workloads[i].Keys == 0 {
			return nil, fmt.Errorf("workload %s: it has no such number of keys: %w",
				name, cmp.Or(err, errors.New("they are its callers")))
		}
	}
	if w.Keys == 0 {
		w.Keys = callers
	} else {
		w.seq = draw(base, w.Keys, rand.New(rand.NewPCG(seed, 1)))
	}
	return &w, nil
}

func parseKeys(text string) (int, error) {
	number := strings.TrimRight(text, "km")
	unit, ok := map[string]int{"": 1, "k": 1_000, "m": 1_000_000}[text[len(number):]]
	n, err := strconv.Atoi(number)
	if !ok || err != nil || n < 1 || n > maxKeys/unit {
		return 0, fmt.Errorf("%q is no number of keys from 1 to %d, such as 1000, 100k or 1m", text, maxKeys)
	}
	return n * unit, nil
}

func draw(name string, keys int, r *rand.Rand) []uint32 {
	seq := make([]uint32, min(max(seqLen, 2*keys), 1<<24))
	zipf := rand.NewZipf(r, 1.1, 1, uint64(keys-1))
	for i := range seq {
		switch {
		case name == "zipf" || name == "mixed":
			seq[i] = uint32(zipf.Uint64())
		case name == "hot" && r.Float64() < 0.9:
			seq[i] = 0
		default:
			seq[i] = r.Uint32N(uint32(keys))
		}
	}
	return seq
}

func (w *Workload) TermsOf(key uint32) *Terms { return &w.Terms[int(key)%len(w.Terms)] }

// Plain reports whether every check is one hit under one hourly limit, which is all that some
// servers support.
func (w *Workload) Plain() bool {
	return len(w.Terms) == 1 && len(w.Terms[0].Limits) == 1 && w.Terms[0].Hits == 1
}

type cursor struct {
	seq []uint32
	pos int
}

func (w *Workload) cursor(caller, callers int) cursor {
	if w.seq == nil {
		return cursor{seq: []uint32{uint32(caller % w.Keys)}}
	}
	return cursor{seq: w.seq, pos: len(w.seq) / callers * caller}
}

func (c *cursor) next(keys []uint32) {
	for i := range keys {
		if c.pos >= len(c.seq) {
			c.pos = 0
		}
		keys[i] = c.seq[c.pos]
		c.pos++
	}
}

// sample returns up to 100 keys for Finish to exhaust. It favors low numbers, which get the most
// checks.
func (w *Workload) sample() []uint32 {
	s := make([]uint32, min(w.Keys, 100))
	for i := range s {
		part := float64(i) / float64(max(len(s)-1, 1))
		s[i] = uint32(i + int(float64(w.Keys-len(s))*part*part*part))
	}
	return s
}
