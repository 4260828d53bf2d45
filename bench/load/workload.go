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

// Terms are what a key is asked for under: its limits, and the hits of each check. The first limit
// denies first. The others have room for more than its COUNT, so none of them ever denies; what
// they have counted is looked at when all is over.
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
			panic(err) // it stands below
		}
		t.limits = append(t.limits, l)
	}
	return t
}

// Count is the COUNT of the limit that denies first.
func (t *Terms) Count() uint32 { return t.limits[0].Count }

// due is how many of the hits that were asked for one bucket on one machine would have admitted: as
// many whole checks as COUNT has room for. It does not depend on the order, as all checks on a key
// have the same hits, or a multiple of them that fits.
func (t *Terms) due(asked uint64) uint64 { return min(asked, uint64(t.Count()/t.Hits*t.Hits)) }

// back is how many hits a token bucket may have given back in the time since the first check.
// Nothing else comes back while a run lasts.
func (t *Terms) back(since time.Duration) uint64 {
	l := t.limits[0]
	if l.Algorithm != bucket.TokenBucket {
		return 0
	}
	return uint64(float64(l.Count) * float64(since.Milliseconds()) / float64(l.Window))
}

// Keys is how many keys a workload is spread over, where it is spread and nothing else was said.
const Keys = 100_000

// maxKeys is as many as the digits of a key can tell apart.
const maxKeys = 100_000_000

// A Workload says which keys are asked for, and under which limits. It is made once and read by all
// callers.
type Workload struct {
	Name  string
	Batch int     // checks of one request
	Keys  int     // how many distinct keys there are, numbered from 0
	Terms []Terms // key k is asked for under Terms[k % len(Terms)]
	About string  // one line for help
	// Fill: the number of keys was asked for by name, so each has its line before anything is measured.
	Fill bool

	// seq has the keys in the order in which they are asked for; every caller starts at another
	// place of it and goes round. Drawing beforehand costs the generator nothing while it measures.
	// nil: every caller has one key, its own.
	seq []uint32
}

// seqLen is a compromise: long enough that 100,000 keys come 5 times each, short enough to stay in
// a cache. More keys have more.
const seqLen = 1 << 19

// The workloads by name. Counts are chosen so that what is measured is what the name says: spread
// keys are mostly admitted, zipf's head runs into its limit and its tail does not, the hot key
// never runs out before Finish, and who is far over is so after the first moment.
var workloads = []Workload{
	{Name: "uniform", Keys: Keys, Terms: []Terms{newTerms(1, "100000/1h")}, About: "every key is as likely as any other"},
	{Name: "zipf", Keys: Keys, Terms: []Terms{newTerms(1, "1000/1h")}, About: "key k is asked for in proportion to 1/(k+1)^1.1: a few keys run over, most do not"},
	{Name: "hot", Keys: Keys, Terms: []Terms{newTerms(1, "1000000000/1h")}, About: "90 % of the checks are for one key that is not over"},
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

// NewWorkload returns the named workload with batch checks to a request, for so many callers. A
// name may say how many keys there are, uniform:1000000 or uniform:1m. The same seed gives the same
// keys in the same order.
func NewWorkload(name string, batch, callers int, seed uint64) (*Workload, error) {
	base, number, numbered := strings.Cut(name, ":")
	i := slices.IndexFunc(workloads, func(w Workload) bool { return w.Name == base })
	if i < 0 {
		return nil, fmt.Errorf("no workload is called %q; there are\n%s", base, Help())
	}
	const most = 1000 // checks of a request; transport.MaxChecks
	if batch < 1 || batch > most || callers < 1 {
		return nil, fmt.Errorf("workload %s with %d checks a request and %d callers: want 1 to %d checks, and a caller", name, batch, callers, most)
	}
	w := workloads[i]
	w.Batch, w.Fill = batch, numbered
	if numbered {
		var err error
		w.Keys, err = parseKeys(number)
		if err != nil || workloads[i].Keys == 0 {
			return nil, fmt.Errorf("workload %s: it has no such number of keys: %w", name, cmp.Or(err, errors.New("they are its callers")))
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

// Plain reports whether every check is one hit under one limit of Count per hour: all that some
// servers know.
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

// sample returns up to 100 keys that Finish brings to their limit: most of them are those that are
// asked for most, which have low numbers.
func (w *Workload) sample() []uint32 {
	s := make([]uint32, min(w.Keys, 100))
	for i := range s {
		part := float64(i) / float64(max(len(s)-1, 1))
		s[i] = uint32(i + int(float64(w.Keys-len(s))*part*part*part))
	}
	return s
}
