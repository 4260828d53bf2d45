package policy

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file notes denials that a browser cannot show, because the rule also denies a request that belongs to them.
// Stint does not exempt those by itself, because callers could then send them without limit.

func (d *parser) lintBrowserDenials() {
	isEnforced := func(r *Rule) bool {
		return !r.Shadow && !r.Unlimited && !r.Otherwise && r.Per == PerRequest && len(r.Descriptor) == 0 && len(r.When) == 0
	}
	hasPreflightNote := false
	var targets []string
	for _, r := range d.p.rules {
		if !isEnforced(r) {
			continue
		}
		denied := d.p.DenialOf(r)
		if !hasPreflightNote && len(denied.Cors) > 0 && d.deniesPreflights(r) {
			hasPreflightNote = true
			d.At(yamlfile.Note, r.at.name, "add OPTIONS / to exempt",
				"rule %s also denies a browser's preflight request, so despite cors, the page then sees only a network error", yamlfile.Quote(r.Name))
		}
		for _, path := range redirectPaths(denied) {
			if !slices.Contains(targets, path) && d.counts(r, r.Patterns, http.MethodGet, path) {
				targets = append(targets, path)
				d.At(yamlfile.Note, r.at.name, "add GET "+path+" to exempt",
					"rule %s redirects a denied browser to %s, and denies it there too", yamlfile.Quote(r.Name), path)
			}
		}
	}
}

// deniesPreflights reports whether r counts OPTIONS requests without credentials.
func (d *parser) deniesPreflights(r *Rule) bool {
	needsNoCredential := func(k callers.Key) bool {
		return !slices.ContainsFunc(k, func(a int) bool { return !d.p.IsNetwork(a) })
	}
	if !slices.ContainsFunc(r.Keys, needsNoCredential) {
		return false
	}
	if len(r.Patterns) == 0 {
		return d.counts(r, nil, http.MethodOptions, samplePath(&everyPath))
	}
	return slices.ContainsFunc(r.Patterns, func(p pattern.Pattern) bool {
		return d.counts(r, []pattern.Pattern{p}, http.MethodOptions, samplePath(&p))
	})
}

// counts reports whether these patterns of r match a request, and none exempts it.
func (d *parser) counts(r *Rule, patterns []pattern.Pattern, method, path string) bool {
	t := pattern.Target{Method: method}
	t.Parse(path, "", pattern.Standard)
	exempts := func(e callers.Exemption) bool { return d.bestFit(e.Patterns, &t) == pattern.Exact }
	matches := len(patterns) == 0 || d.bestFit(patterns, &t) != pattern.Unmatched
	return matches && !slices.ContainsFunc(d.p.allExempt, exempts) && !slices.ContainsFunc(r.Exempt, exempts)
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
