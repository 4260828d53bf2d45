package admin

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
)

func (a *api) pushHistory(request *http.Request) (any, error) {
	history := adminapi.PushHistory{Pushes: []adminapi.PastPush{}}
	snapshot := a.Store.Pushes()
	name := request.URL.Query().Get("policy")
	for _, v := range snapshot.History {
		if name != "" && v.Policy != "" && v.Policy != name {
			continue
		}
		history.Pushes = append(history.Pushes, adminapi.PastPush{
			Policy: v.Policy, Push: v.Push, Since: v.Step.Stamp, Author: v.Author, Reason: v.Reason, Files: v.FileNames(),
			Active: snapshot.IsHead(v), Removed: v.State == pushes.Removed, Dropped: !snapshot.HasFiles(v),
			Restores: v.Restores, DeniedBefore: v.DeniedBefore, ChangedRules: v.ChangedRules,
		})
	}
	return history, nil
}

// rollback pushes earlier versions of policies again.
func (a *api) rollback(request *http.Request) (any, error) {
	var o adminapi.Rollback
	if err := readJSON(request, &o); err != nil {
		return nil, err
	}
	d := a.draft(request, o.Author, o.Reason)
	d.AcceptShrink, d.RestoresKeys = true, o.RestoreKeys
	ownFiles, err := d.RollBack(pushes.Rollback{Policy: o.Policy, To: o.To, IfSince: o.IfSince})
	if err == nil && len(ownFiles) > 0 {
		err = a.checkOwnFiles(request.Context(), d, ownFiles)
	}
	if err != nil {
		return nil, problem(http.StatusConflict, err.Error())
	}
	return a.changePolicies(request.Context(), d, o.DryRun)
}

// checkOwnFiles returns an error unless the nodes' own files would restore the policies from before a push.
func (a *api) checkOwnFiles(ctx context.Context, d *pushes.Draft, want map[string]pushes.FileSums) (err error) {
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if err = a.Store.CheckOwnFiles(ctx, name, want[name]); err != nil {
			break
		}
	}
	if err == nil && len(want) == len(d.Changes) && a.Store.Running().Push > 0 {
		err = a.state(ctx).CheckUndoes(a.Store.OwnPolicies(), d)
	}
	if err != nil {
		return fmt.Errorf("cannot return to the nodes' own files: %w. Push the earlier version with stint policy push FILE. "+
			"Or restore and reload the files, and run stint policy push --own-files", err)
	}
	return nil
}
