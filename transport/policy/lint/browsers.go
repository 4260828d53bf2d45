package lint

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds denials that a browser cannot show, because the rule also denies a request that belongs to them.
// Stint does not exempt those by itself, because callers could then send them without limit.

func (f *File) checkBrowserDenials() {
	isEnforced := func(r *spec.Rule) bool {
		return !r.Shadow && !r.Unlimited && !r.Otherwise && r.Per == spec.PerRequest && len(r.Descriptor) == 0 && len(r.When) == 0
	}
	hasPreflightWarning := false
	var targets []string
	for _, r := range f.Policy.Rules {
		if !isEnforced(r) {
			continue
		}
		denied := f.Policy.DenialOf(r)
		if !hasPreflightWarning && len(denied.Cors) > 0 && f.deniesPreflights(r) {
			hasPreflightWarning = true
			f.At(yamlfile.Warning, r.At.Name, "add OPTIONS / to exempt",
				"rule %s also denies a browser's preflight request, so despite cors, the page then sees only a network error", yamlfile.Quote(r.Name))
		}
		for _, path := range redirectPaths(denied) {
			if !slices.Contains(targets, path) && f.counts(r, r.Patterns, http.MethodGet, path) {
				targets = append(targets, path)
				f.At(yamlfile.Warning, r.At.Name, "add GET "+path+" to exempt",
					"rule %s redirects a denied browser to %s, and denies it there too", yamlfile.Quote(r.Name), path)
			}
		}
	}
}

// deniesPreflights reports whether r counts OPTIONS requests without credentials.
func (f *File) deniesPreflights(r *spec.Rule) bool {
	needsNoCredential := func(k callers.Key) bool {
		return !slices.ContainsFunc(k, func(a int) bool { return !f.Callers.IsNetwork(a) })
	}
	if !slices.ContainsFunc(r.Keys, needsNoCredential) {
		return false
	}
	if len(r.Patterns) == 0 {
		return f.counts(r, nil, http.MethodOptions, samplePath(&spec.EveryPath))
	}
	return slices.ContainsFunc(r.Patterns, func(p pattern.Pattern) bool {
		return f.counts(r, []pattern.Pattern{p}, http.MethodOptions, samplePath(&p))
	})
}

// counts reports whether these patterns of r match a request, and none exempts it.
func (f *File) counts(r *spec.Rule, patterns []pattern.Pattern, method, path string) bool {
	t := pattern.Target{Method: method}
	t.Parse(path, "", pattern.Standard)
	exempts := func(e callers.Exemption) bool { return f.bestFit(e.Patterns, &t) == pattern.Exact }
	matches := len(patterns) == 0 || f.bestFit(patterns, &t) != pattern.Unmatched
	return matches && !slices.ContainsFunc(f.Policy.AllExempt, exempts) && !slices.ContainsFunc(r.Exempt, exempts)
}

// redirectPaths returns the fixed paths on the same host to which a denial redirects.
func redirectPaths(denied *response.Denied) (paths []string) {
	add := func(status int, headers []response.HeaderTemplate) {
		for _, h := range headers {
			path, _, _ := strings.Cut(h.Value.Text, "?")
			isLocal := strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "//") && !strings.Contains(path, "${")
			if status < http.StatusBadRequest && isLocal && strings.EqualFold(h.Name, "Location") {
				paths = append(paths, path)
			}
		}
	}
	add(denied.Status, denied.Sent)
	for _, a := range denied.Accept {
		add(cmp.Or(a.Status, denied.Status), a.Headers)
	}
	return paths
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
