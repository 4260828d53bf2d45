package lint

import (
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file notes patterns that only list another spelling of a route, which the rule counts anyway.

// maxComparedPatterns bounds the work, because each pattern is compared with all others.
const maxComparedPatterns = 500

func (f *File) checkListedSpellings() {
	patterns := 0
	for _, r := range f.Policy.Rules {
		patterns += len(r.Patterns)
	}
	hasOtherwise := slices.ContainsFunc(f.Policy.Rules, func(r *spec.Rule) bool { return r.Otherwise })
	// A listed spelling differs from an unlisted one: it takes a request from `otherwise`, can be unlimited, and
	// gives its own values to wildcards.
	if hasOtherwise || patterns > maxComparedPatterns {
		return
	}
	readsPath := func(a int) bool { return f.Callers.Attributes[a].DependsOnPath }
	for _, r := range f.Policy.Rules {
		comparesPath := slices.ContainsFunc(r.When, func(c callers.Condition) bool { return readsPath(c.Attribute) })
		if !r.Unlimited && !comparesPath && !r.Cost.Value.DependsOnPath && !slices.ContainsFunc(slices.Concat(r.Keys...), readsPath) {
			f.noteListedSpellings(r)
		}
	}
}

func (f *File) noteListedSpellings(r *spec.Rule) {
	needed := slices.Clone(r.Patterns)
	var listed []string
	// From the end, so that the first one stays of two patterns that spell each other.
	for i, q := range slices.Backward(r.Patterns) {
		others := slices.Delete(slices.Clone(needed), i, i+1)
		if f.isOnlySpelling(r, &q, others) {
			needed, listed = others, slices.Insert(listed, 0, q.Text)
		}
	}
	if len(listed) > 0 {
		f.At(yamlfile.Note, r.At.Name, "", "rule %s counts every spelling of its routes, so it need not list %s",
			yamlfile.Quote(r.Name), strings.Join(listed, ", "))
	}
}

// isOnlySpelling reports whether the requests for q are spellings of r's other patterns. A route that another rule
// would take for a spelling of its own must stay listed. So must one that another rule names, which would then count it alone.
func (f *File) isOnlySpelling(r *spec.Rule, q *pattern.Pattern, others []pattern.Pattern) bool {
	methods := q.Methods
	if len(methods) == 0 {
		methods = []string{"GET", "UNLISTED"}
	}
	return yamlfile.Every(methods, func(method *string) bool {
		t := pattern.Target{Method: *method}
		t.Parse(samplePath(q), q.Host, pattern.Standard)
		namesIt := func(m pattern.Pattern) bool { return !m.IsPrefix() && m.Overlaps(q) }
		competes := func(o *spec.Rule) bool {
			return o != r && (f.bestFit(o.Patterns, &t) == pattern.Respelled || slices.ContainsFunc(o.Patterns, namesIt))
		}
		return f.bestFit(others, &t) == pattern.Respelled && !slices.ContainsFunc(f.Policy.Rules, competes)
	})
}

func (f *File) bestFit(patterns []pattern.Pattern, t *pattern.Target) (best pattern.Fit) {
	targets := []*pattern.Target{t}
	if t.HasScript() {
		targets = append(targets, &pattern.Target{})
		targets[1].CopyWithoutScript(t)
	}
	for i := range patterns {
		for _, t := range targets {
			best = max(best, patterns[i].Match(t, f.Callers.IgnoreCase))
		}
	}
	return best
}

var (
	openEnd  = regexp.MustCompile(`/(\{\w+\.\.\.\})?$`)
	wildcard = regexp.MustCompile(`\{\w+\}`)
)

// samplePath returns the path under a pattern that another pattern is least likely to match. Its wildcards end like
// a static file, because that is no spelling.
func samplePath(p *pattern.Pattern) string {
	path := openEnd.ReplaceAllString(p.Text[strings.IndexByte(p.Text, '/'):], "/{a}/{b}/{c}")
	return wildcard.ReplaceAllString(strings.TrimSuffix(path, "{$}"), "0.js")
}
