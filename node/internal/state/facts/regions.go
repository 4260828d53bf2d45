package facts

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// Joined regions share their records, so each knows of all others even if none of their nodes is left.

const (
	joinKind       = "region-joined"
	admissionKind  = "region-admitted"
	retirementKind = "region-retired"
)

// A Join says that a region had a usage history at the record's stamp.
type Join struct {
	replica.Header
	Region string `json:"region,omitempty"`
}

// An Admission is an operator's consent to the first join with the region that is its key.
type Admission struct{ replica.Header }

// A Retirement says that the region that is its key has served nothing since the record's stamp.
type Retirement struct{ replica.Header }

// LogEntry implements replica.Loggable.
func (j *Join) LogEntry() (string, []any) { return "region joined", []any{"region", j.Region} }

// LogEntry implements replica.Loggable.
func (a *Admission) LogEntry() (string, []any) { return "region admitted", []any{"region", a.Key} }

// LogEntry implements replica.Loggable.
func (r *Retirement) LogEntry() (string, []any) { return "region retired", []any{"region", r.Key} }

// NewAdmission returns the consent to a join with a region, until some time.
func NewAdmission(region string, by Order, until time.Time) *Admission {
	a := &Admission{by.header(admissionKind, region)}
	a.Expires = until.UnixMilli()
	return a
}

// NewRetirement returns the record that retires a region.
func NewRetirement(region string, by Order) *Retirement {
	return &Retirement{by.header(retirementKind, region)}
}

// A Membership says when a region has served.
type Membership struct {
	Joined time.Time // when it began to serve, which may be before it was a region
	// Retired is zero unless an operator has retired the region since it last joined.
	Retired time.Time
}

// NewJoin returns the record that a region serves since some time. The time is in the key.
// So is the run of a node, because a region that has lost everything must not replace its first record.
func NewJoin(region, run string, since time.Time) *Join {
	return &Join{Kind: joinKind, Key: fmt.Sprintf("%s/%s/%d", region, run, since.Unix()), Region: region}
}

// ServesSince returns the time in the key of a Join, in Unix seconds.
func ServesSince(key string) int64 {
	since, err := strconv.ParseInt(key[strings.LastIndexByte(key, '/')+1:], 10, 64)
	if err != nil {
		return math.MaxInt64
	}
	return since
}

// Joins returns the keys of all Join records.
func (f Facts) Joins() (keys []string) {
	for _, j := range replica.All[*Join](f.Store, joinKind) {
		keys = append(keys, j.Key)
	}
	return keys
}

// Memberships returns those of all regions that have ever been joined, by name.
func (f Facts) Memberships() map[string]Membership {
	all, lastJoined := map[string]Membership{}, map[string]int64{}
	for _, j := range replica.All[*Join](f.Store, joinKind) {
		at := time.Unix(min(ServesSince(j.Key), j.Stamp/1000), 0)
		if known, found := all[j.Region]; !found || at.Before(known.Joined) {
			all[j.Region] = Membership{Joined: at}
		}
		lastJoined[j.Region] = max(lastJoined[j.Region], j.Stamp)
	}
	for name, m := range all {
		if e := f.get(retirementKind, name); e != nil && !e.Removed && e.Stamp > lastJoined[name] {
			all[name] = Membership{m.Joined, time.UnixMilli(e.Stamp)}
		}
	}
	return all
}

// IsRetired reports whether Memberships may call a region retired. It takes constant time.
func (f Facts) IsRetired(region string) bool {
	e := f.get(retirementKind, region)
	return e != nil && !e.Removed
}

// IsAdmitted reports whether an operator has just consented to the first join with a region.
func (f Facts) IsAdmitted(region string, now time.Time) bool {
	e := f.get(admissionKind, region)
	return e != nil && e.IsActive(now)
}
