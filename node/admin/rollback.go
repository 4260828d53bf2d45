package admin

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
)

// PushHistory is the response of /v1/policies/history. It has the active push first, and is empty before the first.
type PushHistory struct {
	Pushes []PastPush `json:"pushes"`
}

// A PastPush is a push, or a time in which the nodes used their own files.
type PastPush struct {
	Push   int64    `json:"push"`               // 0: the nodes' own files
	Since  int64    `json:"since_ms,omitempty"` // 0: before the first push
	Author string   `json:"author,omitempty"`
	Reason string   `json:"reason,omitempty"`
	Files  []string `json:"files,omitempty"`
	// Restores is set if this was a rollback, to that push.
	Restores *int64 `json:"restores,omitempty"`
	// DeniedBefore is the fraction of the requests that were denied in the minute before. It may be unknown.
	DeniedBefore *float64 `json:"denied_before,omitempty"`
	// Dropped says that the history had no room for the files.
	Dropped bool `json:"dropped,omitempty"`
}

func isRestorable(p *overrides.PastPush) bool { return p.Push == 0 || p.Archive != nil }

func (a *api) pushHistory(*http.Request) (any, error) {
	history := PushHistory{Pushes: []PastPush{}}
	if a.Store.Policies() == nil {
		return history, nil
	}
	for i, p := range a.Store.History() {
		past := PastPush{Push: p.Push, Since: p.Stamp, Author: p.Author, Reason: p.Reason, Files: p.Names}
		past.Dropped = i > 0 && !isRestorable(&p)
		if p.Lineage != nil {
			past.Restores, past.DeniedBefore = p.Lineage.Restores, &p.Lineage.DeniedBefore
		}
		history.Pushes = append(history.Pushes, past)
	}
	return history, nil
}

// A Rollback is the body of a request that restores an earlier push.
type Rollback struct {
	// To is the number of that push. With 0, it is whatever preceded the active one.
	To int64 `json:"to,omitempty" want:"the number of a push, such as 7"`
	// IfSince refuses the rollback unless the active push has this since_ms.
	IfSince int64  `json:"if_since_ms,omitempty" want:"the since_ms of the active push"`
	DryRun  bool   `json:"dry_run,omitempty" want:"true or false"`
	Reason  string `json:"reason,omitempty" want:"a string, such as \"denies paying customers\""`
	Author  string `json:"author,omitempty" want:"a name, such as \"ann\""`
}

// rollback pushes the files of an earlier push again.
func (a *api) rollback(request *http.Request) (any, error) {
	var o Rollback
	if err := readJSON(request, &o); err != nil {
		return nil, err
	}
	target, err := o.target(a.Store.History())
	if err != nil {
		return nil, problem(http.StatusConflict, err.Error())
	}
	r := Record{
		Kind:    overrides.Policies,
		Key:     overrides.PoliciesKey,
		Reason:  o.Reason,
		Author:  cmp.Or(o.Author, access.Owner(request)),
		Removed: target.Push == 0,
		Lineage: &overrides.Lineage{Restores: new(target.Push)},
	}
	if target.Lineage != nil { // a second rollback goes further back, and not to the bad push
		r.Lineage.Previous = target.Lineage.Previous
	}
	if !r.Removed {
		if r.Files, err = a.Store.FilesOf(target); err != nil {
			return nil, problem(http.StatusConflict, fmt.Sprintf("cannot restore push %d: %v; push its files again", target.Push, err))
		}
	}
	return a.replacePolicies(request.Context(), r, &Push{AcceptShrink: true, DryRun: o.DryRun})
}

// target returns the push to restore.
func (o *Rollback) target(history []overrides.PastPush) (*overrides.PastPush, error) {
	active, earlier := history[0], history[1:]
	switch {
	case active.Stamp == 0:
		return nil, errors.New("nothing has been pushed, so the nodes use their own policy files")
	case o.IfSince != 0 && o.IfSince != active.Stamp:
		return nil, errors.New("the policies have changed since, so they were left as they are")
	case o.To != 0 && o.To == active.Push:
		return nil, fmt.Errorf("push %d is already active", o.To)
	}
	for i, p := range earlier {
		isPrevious := active.Lineage != nil && active.Lineage.Previous != nil && *active.Lineage.Previous == p.Stamp
		if (o.To == 0 && isPrevious) || (o.To != 0 && o.To == p.Push) {
			return &earlier[i], nil
		}
	}
	const advice = ": name a push that stint policy history lists, push the files again, or run stint policy push --own-files"
	if o.To != 0 {
		return nil, fmt.Errorf("the history has no push %d"+advice, o.To)
	}
	return nil, errors.New("the history does not have what preceded the active policies" + advice)
}
