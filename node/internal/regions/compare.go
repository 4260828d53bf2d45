package regions

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// Compare says what differs between this region and each other one.
func (s *Service) Compare(ctx context.Context) []adminapi.RegionComparison {
	list := make([]adminapi.RegionComparison, len(s.links))
	quotas := s.pollEverywhere(poll{})
	wait.All(len(s.links), len(s.links), func(i int) {
		l := s.links[i]
		here, there, err := l.profilesToJudge(ctx, profileRequest{Changes: maxListedChanges, FetchedRows: true})
		list[i] = adminapi.RegionComparison{Name: l.Name, Differences: []string{}}
		if err != nil {
			list[i].Error = err.Error()
			return
		}
		v, third := judge(&here, &there)
		list[i].NeedsConsent = v == needsConsent
		list[i].Differences = slices.Concat(list[i].Differences,
			comparePolicies(s.config.Region, l.Name, &here, &there),
			newerChanges(l.Name, s.config.Region, &there.Outline, &here.Outline),
			newerChanges(s.config.Region, l.Name, &here.Outline, &there.Outline),
			s.config.Uncompared())
		switch {
		case list[i].NeedsConsent:
		case v == awaitsOlder:
			list[i].Differences = append(list[i].Differences, describeWait(third))
		case quotas.Obstacle != "":
			list[i].Differences = append(list[i].Differences, "the quotas cannot be compared yet: "+quotas.Obstacle)
		case quotas.IsCatchingUp:
			list[i].Differences = append(list[i].Differences, "the quotas are catching up, which usually takes less than a minute")
		}
	})
	return list
}

// comparePolicies describes why two regions may decide a request differently.
func comparePolicies(self, other string, here, there *profile) []string {
	differences := compareRules(self, other, here.Rules, there.Rules)
	isDescribed := map[string]bool{}
	for name, limits := range here.Rules {
		isDescribed[inspect.RulePart(name)] = limits != there.Rules[name]
	}
	for _, name := range slices.Sorted(maps.Keys(here.Parts)) {
		own := here.Parts[name]
		// A part that one region lacks matters only through a shared rule, which then differs too.
		switch theirs, isThere := there.Parts[name]; {
		case !isThere, own == theirs, isDescribed[name]:
		case own.IsUnloaded:
			differences = append(differences, fmt.Sprintf("%s has not loaded %s", self, name))
		case theirs.IsUnloaded:
			differences = append(differences, fmt.Sprintf("%s has not loaded %s", other, name))
		default:
			differences = append(differences, fmt.Sprintf("%s differs between %s and %s", name, self, other))
		}
	}
	return differences
}

// compareRules describes the rules that two regions do not count together, or count against other limits.
func compareRules(self, other string, here, there map[string]string) (differences []string) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(here)), maps.Keys(there))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		own, isHere := here[name]
		switch theirs, isThere := there[name]; {
		case !isThere:
			differences = append(differences, fmt.Sprintf("only %s shares the rule %s", self, name))
		case !isHere:
			differences = append(differences, fmt.Sprintf("only %s shares the rule %s", other, name))
		case own != theirs:
			differences = append(differences, fmt.Sprintf("the rule %s has %s in %s, and %s in %s", name, own, self, theirs, other))
		}
	}
	return differences
}

// newerChanges describes the records that one region would get from another.
func newerChanges(from, to string, source, target *Outline) (differences []string) {
	identity := func(c Change) Change {
		c.Stamp, c.Removed = 0, false
		return c
	}
	stamps := map[Change]int64{}
	for _, c := range slices.Concat(target.Changes, target.Policies) {
		stamps[identity(c)] = c.Stamp
	}
	changes := source.Changes
	isOfPolicies := func(c Change) bool { return c.Kind == policiesKind }
	if len(source.Policies) > 0 && len(target.Policies) > 0 { // they merge policy by policy
		changes = slices.Concat(source.Policies, slices.DeleteFunc(slices.Clone(changes), isOfPolicies))
	}
	for _, c := range changes {
		if c.Stamp > stamps[identity(c)] {
			differences = append(differences, fmt.Sprintf("%s gets from %s: %s", to, from, describeChange(&c)))
		}
	}
	if unlisted := source.Count - len(source.Changes); unlisted > 0 {
		differences = append(differences, fmt.Sprintf("%s has %d more records, which were not compared", from, unlisted))
	}
	return differences
}

func describeChange(c *Change) string {
	what := strings.TrimSpace(fmt.Sprintf("the %s of %s %s", c.Kind, c.Key, strings.Trim(c.Policy+"/"+c.Rule, "/")))
	switch c.Kind {
	case policiesKind:
		what = "the pushed policies"
		if c.Policy != "" {
			what = "the pushed policy " + c.Policy
		}
	case facts.ResetKind:
		what = "a reset"
	}
	if c.Removed {
		what = "the removal of " + what
	}
	return what + " from " + time.UnixMilli(c.Stamp).UTC().Format("2006-01-02 15:04 MST")
}

// watchRules keeps l.differingRules up to date until the service stops. A difference counts once it has been
// seen twice, because a reload reaches the regions one after the other.
func (l *link) watchRules() {
	var last []string
	wait.Until(l.service.running, compareInterval, func() bool {
		if !l.isConnected() {
			return false
		}
		here, there, err := l.profiles(l.service.running, profileRequest{RulesOnly: true})
		if err != nil {
			return false
		}
		found := comparePolicies(l.service.config.Region, l.Name, &here, &there)
		lasting := slices.DeleteFunc(slices.Clone(found), func(text string) bool { return !slices.Contains(last, text) })
		last = found
		l.mu.Lock()
		defer l.mu.Unlock()
		if len(lasting) > 0 && !slices.Equal(lasting, l.differingRules) {
			l.service.config.Log.Warn("region has other rules", "region", l.Name, "differences", len(lasting), "first", lasting[0],
				"hint", "give all regions the same policies, or mark a rule with regions: local")
		}
		l.differingRules = lasting
		return false
	})
}
