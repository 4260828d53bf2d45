package envoyimport_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/envoyimport"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// The whole format, in the order of the manual of envoyproxy/ratelimit.
func TestImportEnvoy(t *testing.T) {
	src := `domain: Messaging_Prod
descriptors:
  - key: message_type
    value: marketing
    descriptors:
      - key: to_number
        rate_limit: { unit: day, requests_per_unit: 5 }
  - key: to_number
    rate_limit: { unit: DAY, requests_per_unit: 100, name: per_number }
  - key: remote_address
    value: 50.0.0.5
    rate_limit: { unit: second, requests_per_unit: 0 }
  - key: ldap
    rate_limit: { unlimited: true }
  - key: friend
    value: "a, b: \"c\""
  - key: path
    value: /files/*
    share_threshold: true
    value_to_metric: true
    descriptors:
      - key: method
        detailed_metric: true
        shadow_mode: true
        rate_limit: { unit: month, requests_per_unit: 7, replaces: [{ name: per_number }] }
`
	out, ps := envoyimport.Envoy([]yamlfile.File{{Name: "dir/config.yaml", Src: []byte(src)}}, "")
	_, rules, _ := strings.Cut(string(out), "\nname: ")
	const want = `messaging-prod
domain: Messaging_Prod
headers: {}   # Envoy can send X-RateLimit headers itself: enable_x_ratelimit_headers
rules:
  message-type-marketing-to-number: { descriptor: [message_type=marketing, to_number], limits: 5/1d fixed_window }   # line 6
  per-number: { descriptor: [to_number], limits: 100/1d fixed_window, envoy_name: per_number }   # line 8
  remote-address-50-0-0-5: { descriptor: [remote_address=50.0.0.5], limits: blocked }   # line 10
  ldap: { descriptor: [ldap], limits: unlimited }   # line 13
  friend-a-b-c: { descriptor: ["friend=a, b: \"c\""], limits: unlimited }   # line 15
  path-files-method: { descriptor: [{ together: "path=/files/*" }, method], limits: 7/30d fixed_window, replaces: [per-number], shadow: true }   # line 22
`
	if rules != want {
		t.Errorf("got\n%s\nwant\n%s", rules, want)
	}
	if got := policytest.ProblemsText(ps); !strings.Contains(got, "config.yaml:20:5: note: value_to_metric is ignored: it only affects metrics (and 1 similar)") || len(ps) != 2 {
		t.Errorf("problems = %s, want one note about value_to_metric, and one about the month", got)
	}
	if _, ps := policy.ParseAt(policytest.Day, "p.yaml", out); slices.ContainsFunc(ps, isCausedByImport) {
		t.Errorf("the policy has warnings: %s", policytest.ProblemsText(ps))
	}
}

func TestImportEnvoyProblems(t *testing.T) {
	for src, want := range map[string]string{
		"descriptors: []":              "1:1: domain is missing",
		"domain: a":                    "has no descriptors",
		"domain: a\ndescriptors: [b]":  "2:15: a descriptor must be a map with the fields: key, value",
		"domain: a\ndescriptors: [{}]": "2:15: the descriptor is missing key",
		"'''":                          "invalid YAML",
		"domain: a\nratelimits: []":    `2:1: unknown field "ratelimits"`,
		"domain: a\ndescriptors: [{key: b}, {key: b}]":                                                             "2:26: duplicate descriptor; first defined at config.yaml:2",
		"domain: a\ndescriptors: [{key: b, ratelimit: {}}]":                                                        `2:24: unknown field "ratelimit"`,
		"domain: a\ndescriptors: [{key: b, rate_limit: {unit: foo, requests_per_unit: 5}}]":                        `2:43: unknown unit "foo"`,
		"domain: a\ndescriptors: [{key: b, rate_limit: {unit: day, requests_per_unit: -5}}]":                       "2:67: requests_per_unit",
		"domain: a\ndescriptors: [{key: b, rate_limit: {unlimited: true, unit: day}}]":                             "2:60: unlimited and unit are mutually exclusive",
		"domain: a\ndescriptors: [{key: b, value: x, share_threshold: true}]":                                      "2:34: share_threshold requires a value with a *",
		"domain: a\ndescriptors: [{key: b, rate_limit: {unit: day, requests_per_unit: 1, replaces: [{name: }]}}]":  "2:81: replaces: each entry must name",
		"domain: a\ndescriptors: [{key: b, quota_mode: true, rate_limit: {unit: day, requests_per_unit: 1}}]":      "2:24: warning: quota_mode is not imported",
		"domain: a\ndescriptors: [{key: b, metadata: {x: y}}]":                                                     "2:24: warning: metadata is not imported",
		"domain: a\ndescriptors: [{key: b, rate_limit: {unit: day}}]":                                              "2:24: warning: rate_limit has no requests_per_unit",
		"domain: a\ndescriptors: [{key: b, rate_limit: {unit: day, requests_per_unit: 1, replaces: [{name: z}]}}]": `2:1: warning: replaces: unknown limit "z"`,
	} {
		out, ps := envoyimport.Envoy([]yamlfile.File{{Name: "config.yaml", Src: []byte(src)}}, "")
		if !strings.Contains(policytest.ProblemsText(ps), want) || (out == nil) != ps.Err() {
			t.Errorf("%s\ngot  %s\nwant %s", src, policytest.ProblemsText(ps), want)
		}
	}
	one := "domain: %s\ndescriptors: [{key: %s}]"
	_, ps := envoyimport.Envoy([]yamlfile.File{{Name: "a.yaml", Src: fmt.Appendf(nil, one, "a", "x")}, {Name: "b.yaml", Src: fmt.Appendf(nil, one, "b", "y")}}, "")
	if !strings.Contains(policytest.ProblemsText(ps), "b.yaml:1:9: domain \"b\": a.yaml:1 defines domain \"a\"") {
		t.Errorf("two domains: problems = %s, want a domain conflict", policytest.ProblemsText(ps))
	}
	out, ps := envoyimport.Envoy([]yamlfile.File{{Name: "a.yaml", Src: fmt.Appendf(nil, one, "a", "x")}, {Name: "b.yaml", Src: fmt.Appendf(nil, one, "a", "y")}}, "")
	if ps.Err() || !strings.Contains(string(out), "y: { descriptor: [y], limits: unlimited }   # line 2 of b.yaml") {
		t.Errorf("two files: want rule y attributed to b.yaml, got: %s\n%s", policytest.ProblemsText(ps), out)
	}
	var many strings.Builder
	for i := range 1100 {
		fmt.Fprintf(&many, "\n  - { key: a%d, descriptors: [{ key: b }] }", i%900)
	}
	if _, ps := envoyimport.Envoy([]yamlfile.File{{Name: "a.yaml", Src: []byte("domain: a\ndescriptors:" + many.String())}}, ""); !ps.Err() {
		t.Error("1100 descriptors in one list are read")
	}
}

// A branch is one descriptor of a configuration, as the model keeps it.
type branch struct {
	key, value    string
	limit         string // "": none
	shared, quiet bool
	next          []*branch
}

func (b *branch) yaml(w *strings.Builder, indent string) {
	fmt.Fprintf(w, "%s- key: %s\n", indent, b.key)
	indent += "  "
	if b.value != "" {
		fmt.Fprintf(w, "%svalue: %q\n", indent, b.value)
	}
	if n, unit, ok := strings.Cut(b.limit, "/"); ok {
		fmt.Fprintf(w, "%srate_limit: { unit: %s, requests_per_unit: %s }\n", indent, unit, n)
	} else if b.limit != "" {
		fmt.Fprintf(w, "%srate_limit: { unlimited: true }\n", indent)
	}
	fmt.Fprintf(w, "%sshadow_mode: %v\n%sshare_threshold: %v\n", indent, b.quiet, indent, b.shared)
	if len(b.next) > 0 {
		fmt.Fprintf(w, "%sdescriptors:\n", indent)
		for _, n := range b.next {
			n.yaml(w, indent+"  ")
		}
	}
}

// find models the lookup of envoyproxy/ratelimit. At each level it takes the exact value, else the
// first matching pattern, else the bare name. It returns the branch and the counter's identity.
func find(level []*branch, entries []request.Entry) (found *branch, counted string) {
	for i, e := range entries {
		var next *branch
		for _, dropExcessKeys := range []func(*branch) bool{
			func(b *branch) bool { return b.value == e.Value },
			func(b *branch) bool { return strings.Contains(b.value, "*") && like(b.value, e.Value) },
			func(b *branch) bool { return b.value == "" },
		} {
			for _, b := range level {
				if next == nil && b.key == e.Name && dropExcessKeys(b) {
					next = b
				}
			}
		}
		if next == nil {
			return nil, ""
		}
		if next.shared {
			counted += e.Name + "=" + next.value + ";"
		} else {
			counted += e.Name + "=" + e.Value + ";"
		}
		if i == len(entries)-1 {
			return next, counted
		}
		level = next.next
	}
	return nil, ""
}

// like matches a pattern letter by letter.
func like(pattern, s string) bool {
	switch {
	case pattern == "":
		return s == ""
	case pattern[0] == '*':
		return like(pattern[1:], s) || (s != "" && like(pattern, s[1:]))
	}
	return s != "" && s[0] == pattern[0] && like(pattern[1:], s[1:])
}

// For any configuration and any descriptor, the imported policy applies the limit that
// envoyproxy/ratelimit applies, and counts the same descriptors together.
func TestImportKeepsTheMeaning(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		word := rapid.SampledFrom([]string{"x", "y", "xy", "xx", "yxy"})
		level := 0
		var branches func(depth int) []*branch
		branches = func(depth int) (list []*branch) {
			seen := map[string]bool{}
			for range rapid.IntRange(1, 5).Draw(t, "branches") {
				b := &branch{key: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "key"), value: rapid.SampledFrom([]string{"", "x", "y", "xy", "x*", "*y", "x*y", "*"}).Draw(t, "value")}
				if seen[b.key+b.value] {
					continue
				}
				seen[b.key+b.value] = true
				level++
				b.limit = rapid.SampledFrom([]string{"", fmt.Sprintf("%d/minute", level), fmt.Sprintf("%d/day", level), "unlimited"}).Draw(t, "limit")
				b.quiet = rapid.Bool().Draw(t, "shadow")
				b.shared = strings.Contains(b.value, "*") && rapid.Bool().Draw(t, "share")
				if depth < 3 && rapid.Bool().Draw(t, "deeper") {
					b.next = branches(depth + 1)
				}
				list = append(list, b)
			}
			return list
		}
		root := branches(1)
		var src strings.Builder
		src.WriteString("domain: d\ndescriptors:\n")
		for _, b := range root {
			b.yaml(&src, "  ")
		}
		out, ps := envoyimport.Envoy([]yamlfile.File{{Name: "config.yaml", Src: []byte(src.String())}}, "")
		if ps.Err() {
			t.Fatalf("the import failed: %s\n%s", policytest.ProblemsText(ps), src.String())
		}
		p, ps := policy.ParseAt(policytest.Day, "p.yaml", out)
		if slices.ContainsFunc(ps, isCausedByImport) {
			t.Fatalf("want no errors or warnings, got: %s\n%s", policytest.ProblemsText(ps), out)
		}
		keys := map[string]string{}
		for range 30 {
			var entries []request.Entry
			for range rapid.IntRange(1, 4).Draw(t, "entries") {
				entries = append(entries, request.Entry{Name: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "name"), Value: word.Draw(t, "text")})
			}
			b, counted := find(root, entries)
			want := ""
			if b != nil && strings.Contains(b.limit, "/") {
				want = strings.NewReplacer("minute", "1m", "day", "1d").Replace(b.limit) + " fixed_window"
				if b.quiet {
					want += " shadow"
				}
			}
			var plan policy.Plan
			r := request.OfDescriptor(entries)
			if err := p.Plan(&r, policytest.Now, &plan); err != nil {
				t.Fatal(err)
			}
			got := ""
			for _, c := range plan.Checks {
				got += c.Limits[0].Text
				if c.Limits[0].Shadow {
					got += " shadow"
				}
				id, key := c.Limits[0].Rule+" "+counted, c.Limits[0].Rule+" "+string(c.Key)
				if (keys[id] != "" && keys[id] != key) || (keys[key] != "" && keys[key] != id) {
					t.Fatalf("%v: %s and %s are not one to one: %v\n%s", entries, id, key, keys, out)
				}
				keys[id], keys[key] = key, id
			}
			if got != want {
				t.Fatalf("%v has %q, want %q\n%s\n%s", entries, got, want, src.String(), out)
			}
		}
	})
}

func FuzzImportEnvoy(f *testing.F) {
	f.Add("domain: a\ndescriptors:\n  - key: b\n    value: c*\n    share_threshold: true\n    rate_limit: { unit: day, requests_per_unit: 5 }\n")
	f.Add("domain: \"\\u2028\"\ndescriptors: [{key: \"a: b\", value: \"\\x01\\\"\\\\\", rate_limit: {unit: day, requests_per_unit: 0}}]")
	f.Add(object("ConfigMap", "a", "data:\n"+inBlock("a.yaml", limitPer("month"))) + serviceWith(shadowOn+", envFrom: [{ configMapRef: { name: a } }]"))
	f.Add("x-a: &a { SHADOW_MODE: 1 }\n" + composeWith("environment: { <<: [*a] }") + "configs:\n" + inBlock("content", limitPer("week")))
	f.Fuzz(func(t *testing.T, src string) {
		out, ps := envoyimport.Envoy([]yamlfile.File{{Name: "config.yaml", Src: []byte(src)}}, "")
		if (out == nil) != ps.Err() {
			t.Fatalf("%s: want either errors or a policy; problems: %v", src, policytest.ProblemsText(ps))
		}
		for _, p := range ps {
			if p.File == "the policy" {
				t.Fatalf("%q becomes a policy with a mistake: %s", src, p.Message)
			}
		}
	})
}

func FuzzParseDescriptor(f *testing.F) {
	f.Add("a=b,c=\"d,e\"")
	f.Fuzz(func(t *testing.T, text string) {
		entries, err := policy.ParseDescriptor(text)
		if err != nil {
			return
		}
		var key []byte
		for i, e := range entries {
			if i > 0 {
				key = append(key, ',')
			}
			key = caller.AppendValue(append(key, callers.EntryName(e.Name)...), []byte(e.Value), false)
		}
		again, err := policy.ParseDescriptor(string(key))
		if err != nil || fmt.Sprint(again) != fmt.Sprint(entries) {
			t.Errorf("%q is %q, and that is %q, %v", text, entries, again, err)
		}
	})
}

// isCausedByImport is false for the warning about a shadow rule that frees its callers, as it did before the import.
func isCausedByImport(p yamlfile.Problem) bool {
	return !strings.Contains(p.Message, "takes the place of rule")
}
