package model

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// Other spellings of a route, and the method in a form, only add limits.

const script = "/index.php"

var endsInVersion = regexp.MustCompile(`\d\.\d[^./]*$`)

// matchesSpelling is like matches, for any spelling that a framework serves.
func (r evaluation) matchesSpelling(p Pattern, method string) (Fields, bool) {
	sent := r.request.Path
	paths := []string{sent, strings.TrimPrefix(sent, script)}
	suffix := path.Ext(paths[1])
	isAsset := suffix == ".js" && (method == "GET" || method == "HEAD")
	if !isAsset && !endsInVersion.MatchString(sent) && !strings.HasSuffix(p.Path, "}") {
		paths = append(paths, strings.TrimSuffix(paths[1], suffix))
	}
	for _, spelling := range paths {
		if wildcards, ok := r.matchesPath(p, method, strings.TrimSuffix(spelling, "/")+"/", !r.policy.MindsCase); ok {
			return wildcards, true
		}
	}
	return nil, false
}

// hasOwnRoute reports whether a rule names the route and counts the request, which is then no spelling of a route
// of spelled.
func (r evaluation) hasOwnRoute(spelled *Rule, method string) bool {
	if slices.ContainsFunc(r.allMethods(), func(method string) bool { return method != r.request.Method }) {
		return false
	}
	return slices.ContainsFunc(r.requestRules(), func(rule *Rule) bool {
		named := *rule
		named.Match = slices.DeleteFunc(slices.Clone(rule.Match), func(p Pattern) bool {
			isOtherRoute := func(other Pattern) bool {
				_, matches := r.matchesSpelling(other, method)
				return matches && shapeOf(other.Path) != shapeOf(p.Path)+"/"
			}
			return strings.HasSuffix(p.Path, "/") || (strings.HasSuffix(p.Path, "}") && slices.ContainsFunc(spelled.Match, isOtherRoute))
		})
		selected, ok := r.selectedBy(&named, r.request.Method)
		isEnforced := !rule.Unlimited && !r.isInShadow(rule)
		return ok && len(named.Match) > 0 && isEnforced && selected.mustApply(rule) && !r.isExemptFrom(rule) && !selected.maySkip(rule)
	})
}

var wildcardName = regexp.MustCompile(`\{\w+\}`)

// shapeOf returns the path of a pattern without the names of its wildcards.
func shapeOf(path string) string { return wildcardName.ReplaceAllString(path, "{}") }

// allMethods adds the method in the form to [evaluation.methods], if the form is read.
func (r evaluation) allMethods() []string {
	method := r.request.Form.Get(MethodOverrideParameter)
	if method == "" || r.policy.NoMethodOverride || r.request.Method != "POST" {
		return r.methods()
	}
	isForOtherMethod := func(p Pattern) bool {
		_, hasPath := r.matchesSpelling(Pattern{Host: p.Host, Path: p.Path}, "POST")
		return hasPath && p.Method != "" && p.Method != "POST"
	}
	for _, rule := range r.policy.Rules {
		patterns := slices.Clone(rule.Match)
		if rule.Cost != nil {
			for _, entry := range rule.Cost.ByPattern {
				patterns = append(patterns, entry.Pattern)
			}
		}
		if !rule.Unlimited && rule.appliesTo(&r.request) && slices.ContainsFunc(patterns, isForOtherMethod) {
			return append(r.methods(), method)
		}
	}
	return r.methods()
}

// selectedInAnySpelling is like selectedBy, for any spelling.
func (r evaluation) selectedInAnySpelling(rule *Rule, method string) (evaluation, bool) {
	r.method = method
	r.isWithoutScript = !r.mayApply(rule)
	for _, pattern := range rule.Match {
		if wildcards, ok := r.matchesSpelling(pattern, method); ok {
			r.wildcards = wildcards
			return r, true
		}
	}
	return r, len(rule.Match) == 0
}

// path returns request.path for an expression.
func (r evaluation) path() string {
	if r.isWithoutScript {
		return strings.TrimPrefix(r.request.Path, script)
	}
	return r.request.Path
}

// fitsAsSent reports whether a rule matches the path as it was sent, under any method that the request names.
func (r evaluation) fitsAsSent(rule *Rule) bool {
	return slices.ContainsFunc(r.allMethods(), func(method string) bool {
		selected, ok := r.selectedBy(rule, method)
		return ok && selected.mayApply(rule)
	})
}

// costAsSent returns the cost by pattern without other spellings.
func (r evaluation) costAsSent(entries []PatternCost) int64 {
	highest := int64(1)
	for _, method := range r.allMethods() {
		for _, entry := range entries {
			if _, ok := r.matches(entry.Pattern, method); ok {
				highest = max(highest, entry.Hits)
			}
		}
	}
	return highest
}

// isVoid reports whether a response takes the request off the rule's bill. Its hits stay spent. Only scenarios
// without wildcards, outcomes and lockouts have a 404.
func (c charge) isVoid(response APIResponse) bool {
	return c.isSpelled && !c.mayHaveGuess && response.Status == 404
}
