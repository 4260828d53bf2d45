package envoyimport

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

const importHead = `# Stint policy imported from %s.
#
# The limits use fixed windows, as envoyproxy/ratelimit does, so callers that stayed within them are
# still allowed. A fixed window can allow up to twice the limit around a window boundary. Remove
# fixed_window from a limit to use a sliding window instead.
#   stint policy check FILE     validates and summarizes this file
#   stint serve --policy FILE   enforces it
`

// render returns the policy file: its top-level fields, followed by the rules.
func (im *envoyImport) render(files []yamlfile.File, rules func(b *strings.Builder, files []yamlfile.File)) []byte {
	var b strings.Builder
	fmt.Fprintf(&b, importHead, yamlfile.Join(files, ", ", func(f *yamlfile.File) string { return yamlfile.Printable(filepath.Base(f.Name)) }))
	name := cmp.Or(truncate(slug(im.domain), maxRuleName), "envoy")
	fmt.Fprintf(&b, "name: %s\n", name)
	if im.domain != "" && name != im.domain {
		fmt.Fprintf(&b, "domain: %s\n", yamlfile.PlainOrQuoted(im.domain))
	}
	if im.failClosed {
		b.WriteString("failure_mode: deny\n")
	}
	rules(&b, files)
	return []byte(b.String())
}

func (im *envoyImport) write(b *strings.Builder, files []yamlfile.File) {
	b.WriteString("headers: {}   # Envoy can send X-RateLimit headers itself: enable_x_ratelimit_headers\nrules:\n")
	for i := range im.rules {
		r := &im.rules[i]
		r.write(b, files, r.name, [][2]string{
			{"descriptor", inBrackets(partTexts(r.parts))},
			{"limits", r.limits},
			{"replaces", inBrackets(strings.Join(r.replaces, ", "))},
			{"envoy_name", yamlfile.PlainOrQuoted(r.envoyName)},
		})
	}
}

// write writes a rule with the fields that have a value.
func (r *importedRule) write(b *strings.Builder, files []yamlfile.File, name string, fields [][2]string) {
	if r.shadow && !slices.Contains(fields, [2]string{"limits", unlimited}) {
		fields = append(fields, [2]string{"shadow", "true"})
	}
	fields = slices.DeleteFunc(fields, func(f [2]string) bool { return f[1] == "" || f[1] == `""` })
	fmt.Fprintf(b, "  %s: { %s }   # line %d", name, yamlfile.Join(fields, ", ", func(f *[2]string) string { return f[0] + ": " + f[1] }), r.line)
	if len(files) > 1 || r.file != files[0].Name { // the line may be that of a value in a manifest
		fmt.Fprintf(b, " of %s", yamlfile.Printable(filepath.Base(r.file)))
	}
	b.WriteByte('\n')
}

func inBrackets(list string) string {
	if list == "" {
		return ""
	}
	return "[" + list + "]"
}

func (im *envoyImport) writeRequests(b *strings.Builder, files []yamlfile.File, rules []*requestRule) {
	b.WriteString("client_ip: { trusted_proxies: [127.0.0.1] }   # list your Envoy and any proxies in front of it\n")
	used := slices.DeleteFunc(im.attributes, func(a [2]string) bool {
		return !slices.ContainsFunc(rules, func(r *requestRule) bool { return r.uses(a[0]) })
	})
	if len(used) > 0 {
		b.WriteString("attributes:\n" + yamlfile.Join(used, "", func(a *[2]string) string { return "  " + a[0] + ": " + a[1] + "\n" }))
	}
	b.WriteString("rules:\n")
	im.taken = map[string]bool{}
	for _, r := range rules {
		match, when := yamlfile.PlainList(r.match), ""
		if match == `"/"` {
			match = ""
		}
		if len(r.when) > 0 {
			when = "{ " + strings.Join(r.when, ", ") + " }"
		}
		key := cmp.Or(inBrackets(strings.Join(r.key, "+")), "everyone")
		r.of.write(b, files, im.ruleName(r.of.envoyName, r.of.parts), [][2]string{
			{"match", match},
			{"exempt", yamlfile.PlainList(r.exempt)},
			{"when", when},
			{"key", key},
			{"limits", r.limits},
			{"cost", r.cost},
		})
	}
}

func partTexts(parts []callers.DescriptorPart) string {
	return yamlfile.Join(parts, ", ", func(p *callers.DescriptorPart) string {
		text := p.Name
		if p.Value != "" {
			text += "=" + p.Value
		}
		text = yamlfile.PlainOrQuoted(text)
		if p.Together {
			return "{ together: " + text + " }"
		}
		return text
	})
}

const maxRuleName = 32

// slug turns a text into a name: lower-case letters, digits and -.
func slug(s string) string {
	return strings.Trim(notInName.ReplaceAllString(strings.ToLower(s), "-"), "-")
}

var notInName = regexp.MustCompile(`[^0-9a-z]+`)

func truncate(name string, maxLen int) string {
	return strings.Trim(name[:min(len(name), maxLen)], "-")
}

// ruleName returns a unique rule name, derived from the limit's name or else from the descriptor.
func (im *envoyImport) ruleName(envoyName string, parts []callers.DescriptorPart) string {
	all, values := "", ""
	for _, p := range parts {
		all += p.Name + "-" + p.Value + "-"
		values += cmp.Or(p.Value, p.Name) + "-"
	}
	name := cmp.Or(slug(envoyName), slug(all))
	if len(name) > maxRuleName {
		name = slug(values)
	}
	name = uniqueName(truncate(cmp.Or(name, "rule"), maxRuleName), "-", func(name string) bool { return im.taken[name] })
	im.taken[name] = true
	return name
}

// uniqueName appends a number to a name that is taken.
func uniqueName(name, between string, taken func(name string) bool) string {
	free := name
	for n := 2; taken(free); n++ {
		end := between + strconv.Itoa(n)
		free = truncate(name, maxRuleName-len(end)) + end
	}
	return free
}

func (im *envoyImport) resolveReplaces() (ps yamlfile.Problems) {
	for i := range im.rules {
		r := &im.rules[i]
		var rules []string
		for _, name := range r.replaces {
			if len(im.named[name]) == 0 {
				ps = append(ps, r.warning("the entry is ignored", "replaces: unknown limit "+yamlfile.Quote(name)))
			}
			rules = yamlfile.AppendUnique(rules, im.named[name]...)
		}
		r.replaces = rules
	}
	return ps
}

// An importedRule is one descriptor with a limit, or without any.
type importedRule struct {
	name      string
	parts     []callers.DescriptorPart
	limits    string
	shadow    bool
	replaces  []string // limit names at first; rule names after resolveReplaces
	envoyName string   // the limit's name in the configuration
	file      string
	line      int
}

func (r *importedRule) warning(hint, message string) yamlfile.Problem {
	return yamlfile.Problem{File: r.file, Line: r.line, Col: 1, Len: 1, Severity: yamlfile.Warning, Message: message, Hint: hint}
}
