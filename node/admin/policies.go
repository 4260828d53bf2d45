package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/cluster/policydiff"
	"github.com/stint-limiter/stint/node/internal/command"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport/policy"
)

// maxPushBody is enough for MaxPolicies even if JSON escapes every character with a backslash.
const maxPushBody = 2*adminapi.MaxPolicies + 64<<10

// push returns the handler that pushes or removes policies, or returns them to the members' own files.
// It responds with 409 if a member cannot use the files.
func (a *api) push(toOwnFiles bool) jsonHandler {
	return func(request *http.Request) (any, error) {
		var p adminapi.Push
		if err := readJSON(request, &p); err != nil {
			return nil, err
		}
		switch {
		case toOwnFiles && len(p.Files)+len(p.Remove) > 0:
			return nil, errors.New("DELETE does not accept files or remove: use PUT to push or remove policies")
		case !toOwnFiles && len(p.Policies) > 0:
			return nil, errors.New("PUT does not accept policies: use DELETE to return them to the nodes' own files")
		}
		d := a.draft(request, p.Author, p.Reason)
		d.AcceptShrink = p.AcceptShrink
		for _, f := range p.Files {
			d.Files = append(d.Files, pushes.File{Name: f.Name, Text: []byte(f.Text)})
		}
		var err error
		if toOwnFiles {
			err = d.UseOwnFiles(p.Policies)
		} else {
			err = d.Remove(p.Remove)
		}
		if err != nil {
			return nil, conflictIfRefused(err)
		}
		return a.changePolicies(request.Context(), d, p.DryRun)
	}
}

func (a *api) draft(request *http.Request, author, reason string) *pushes.Draft {
	d := a.Store.Draft(request.Context())
	d.Author, d.Reason = cmp.Or(author, access.Owner(request)), reason
	return d
}

func conflictIfRefused(err error) error {
	if _, isRefused := errors.AsType[pushes.RefusedError](err); isRefused || errors.Is(err, pushes.ErrMoved) {
		return problem(http.StatusConflict, err.Error())
	}
	return err
}

// changePolicies applies a draft.
func (a *api) changePolicies(ctx context.Context, d *pushes.Draft, isDryRun bool) (*adminapi.Pushed, error) {
	response := &adminapi.Pushed{Missed: []string{}, Restores: d.Restores}
	changedRules := map[string][]string{} // by policy
	inClear, err := a.Store.PreparePush(ctx, d, func(policies []*policy.Policy) {
		response.Effect = a.state(ctx).EffectOfPush(d, policies)
		for _, p := range policies {
			changedRules[p.Name] = command.ChangedRules(p, response.Effect.Differences)
		}
	})
	var result state.Receipt
	if err == nil && !isDryRun {
		usage := a.quickUsage(ctx, nil)
		for _, c := range d.Changes {
			ofAll, byRule := deniedFractions(usage, changedRules[c.Policy])
			c.DeniedBefore, c.ChangedRules = &ofAll, byRule
		}
		result, err = a.Store.Push(d)
	}
	if err != nil {
		return nil, conflictIfRefused(err)
	}
	active := d.Active(&d.After)
	for _, v := range d.Versions {
		response.Policies = append(response.Policies, v.Policy)
		if !slices.Contains(active, v.Policy) {
			response.Ended = append(response.Ended, v.Policy)
		}
	}
	if !isDryRun {
		response.Push = d.LastPush()
	}
	response.Missed = append(response.Missed, result.Missed...)
	if result.Newer != nil {
		response.Newer, response.Effect = result.Newer.(replica.Rule).Describe(), adminapi.Effect{}
		return response, nil
	}
	if len(inClear) > 0 {
		response.Effect.Add("stored in plain text, because a policy uses it for more than looking up a row by a secret: " +
			strings.Join(inClear, ", "))
	}
	if !isDryRun {
		response.Effect.Add(a.unrestorableNotes(d)...)
	}
	response.Effect.Add(result.Caveat)
	response.Note = response.Effect.Note()
	return response, nil
}

// unrestorableNotes names the versions that a stored draft has replaced, if the history lacks their files.
func (a *api) unrestorableNotes(d *pushes.Draft) (notes []string) {
	history := a.Store.Pushes()
	for _, v := range d.Versions {
		if p := d.Before.Of(v.Policy); !history.HasFiles(p) {
			notes = append(notes, fmt.Sprintf("no rollback can restore push %d, because the history has no room for its files", p.Push))
		}
	}
	return notes
}

// maxChangedRules bounds Circumstances.ChangedRules.
const maxChangedRules = 200

// deniedFractions returns the fraction of the last minute's requests that were denied: of all, and under each of
// some rules. Those are estimated from the busiest keys.
func deniedFractions(usage adminapi.Usage, rules []string) (ofAll float64, byRule map[string]float64) {
	denied, requests := map[string]int64{}, map[string]int64{}
	for _, e := range usage.Entries {
		denied[e.Policy+"/"+e.Rule.Rule] += e.Denied
		requests[e.Policy+"/"+e.Rule.Rule] += e.Requests()
	}
	byRule = map[string]float64{}
	for _, rule := range rules[:min(len(rules), maxChangedRules)] {
		byRule[rule] = float64(denied[rule]) / float64(max(requests[rule], 1))
	}
	all := usage.Requests
	return float64(all.Denied) / float64(max(all.Allowed+all.Denied, 1)), byRule
}

// addRunningPolicies adds which policies each member applies. Members with this node's digest apply
// the same ones, unless this node rejected the last push, which they may or may not have accepted.
// Only the other members are queried.
//
// For some seconds after a push, gossip still reports the previous policies. So members that apply
// the same pushes as this node, and no own files, are shown as equal.
func (a *api) addRunningPolicies(r *http.Request, page *adminapi.Members) {
	own := a.Store.Running()
	pushed := len(a.Store.Pushes().PushedPolicies()) > 0 || own.Push > 0
	var self *adminapi.MemberPolicies
	var others []string
	for _, m := range page.Members {
		switch p := m.Policies; {
		case p == nil:
		case m.Self:
			self, p.Running = p, &own
		case !p.Other && own.Refused == "":
			p.Running = &own
		case pushed:
			others = append(others, m.Name)
		default:
			p.Running = &pushes.Running{}
		}
	}
	if len(others) == 0 {
		return
	}
	responses := a.Store.RunningAt(r.Context(), others)
	equal := func(name string) bool {
		return self != nil && own.Push > 0 && !own.AlsoOwnFiles && own.Refused == "" && responses[name] == own
	}
	for _, m := range page.Members {
		if there, ok := responses[m.Name]; ok {
			m.Policies.Running = &there
		}
		if equal(m.Name) {
			m.Policies.Digest = self.Digest
			m.Policies.Count = self.Count
			m.Policies.Other = false
		}
	}
	unequal := func(names []string) []string { return slices.DeleteFunc(slices.Clone(names), equal) }
	var left []policydiff.Difference
	for _, d := range page.PolicyDifferences {
		d.Have = unequal(d.Have)
		d.Lack = unequal(d.Lack)
		d.Differ = unequal(d.Differ)
		if len(d.Have)+len(d.Lack)+len(d.Differ) > 0 {
			left = append(left, d)
		}
	}
	page.PolicyDifferences = left
}
