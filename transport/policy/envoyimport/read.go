// Package envoyimport turns the configuration of envoyproxy/ratelimit into a policy file.
package envoyimport

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file reads the configuration of envoyproxy/ratelimit, and write.go writes it as a policy.
//
//	domain: messaging                              rules:
//	descriptors:                                     message-type-marketing-to-number:
//	  - key: message_type                              descriptor: [message_type=marketing, to_number]
//	    value: marketing                      →        limits: 5/1d fixed_window
//	    descriptors:
//	      - key: to_number
//	        rate_limit: { unit: day, requests_per_unit: 5 }
//
// Its descriptors form a tree. Each limit becomes a rule with the whole path from the root. So does
// a leaf without a limit, which exempts what it matches. Descriptor rules are searched in the same
// order as that tree, so every descriptor gets the same limit.
//
// If Envoy's own configuration is also given, the rules match requests instead. filters.go,
// routes.go and actions.go read it, fields.go reports what they skip, and requests.go builds the
// rules.
//
// The service's environment variables also change limits. deployment.go finds its containers,
// environment.go resolves their variables, and settings.go says what they mean.

// Envoy converts the configuration of one domain to a policy file, or returns nil if there is an
// error. The problems list what was not imported. domain selects one of several, or is "".
//
// A file may also be Kubernetes manifests, a Compose file or the values of a Helm chart. They may contain
// configurations, and the settings of the service.
func Envoy(files []yamlfile.File, domain string) ([]byte, yamlfile.Problems) {
	im := &envoyImport{named: map[string][]string{}, first: map[string]string{}, taken: map[string]bool{}, firstOfUnit: map[string]place{}}
	var all yamlfile.Problems
	var s search
	for _, f := range files {
		s.file(f)
	}
	if domains := s.ofDomain(domain); domain != "" && len(domains) > 0 && !slices.Contains(domains, domain) {
		hint := "there are: " + yamlfile.Printable(strings.Join(domains, ", "))
		return nil, yamlfile.Problems{{File: files[0].Name, Message: "no configuration has the domain " + yamlfile.Quote(domain), Hint: hint}}
	}
	im.settings = settingsOf(&s.deployment, domain)
	s.reportUselessFiles(im.settings.services)
	for _, c := range s.found {
		im.Decoder, im.metrics = c.Decoder, nil
		im.read(c.root)
	}
	im.readEnvoy()
	for _, doc := range im.documents {
		doc.reportLeftovers()
	}
	im.settings.report(im.firstOfUnit)
	for _, d := range s.decoders {
		all = append(all, d.Finish()...)
	}
	switch {
	case all.Err():
		return nil, all
	case len(im.rules)+len(im.actions) == 0:
		return nil, append(all, yamlfile.Problem{File: files[0].Name, Message: "the configuration has no descriptors, so there is nothing to import"})
	case len(im.rules) > yamlfile.MaxRules:
		return nil, append(all, yamlfile.Problem{
			File:    files[0].Name,
			Message: fmt.Sprintf("the descriptors produce %d rules; the maximum is %d", len(im.rules), yamlfile.MaxRules),
			Hint:    "split the domain in two; Envoy sets the domain per listener or route",
		})
	}
	all = append(all, im.resolveReplaces()...)
	write := im.write
	if len(im.actions) > 0 {
		rules, ps := im.requestRules()
		all = append(all, ps...)
		write = func(b *strings.Builder, files []yamlfile.File) { im.writeRequests(b, files, rules) }
	}
	text := im.render(files, write)
	if _, ps := policy.Parse("the policy", text); ps.Err() { // for example, the result may exceed a size limit
		return nil, append(all, ps.Of(yamlfile.Error)...)
	}
	return text, all
}

const unlimited = "unlimited"

// maxDepth allows for the deepest descriptors, and for the matchers in an Envoy config dump.
const maxDepth = max(2*callers.MaxDescriptor+8, 48)

type envoyImport struct {
	*yamlfile.Decoder
	domain  string
	at      string // where the domain was first named
	rules   []importedRule
	named   map[string][]string // the rules of each `name`
	first   map[string]string   // where each descriptor was first defined
	taken   map[string]bool     // names of rules
	metrics []*yaml.Node        // the fields of this file that are only about metrics

	settings    settings
	firstOfUnit map[string]place // by unit, the first limit that counts in it

	// These come from Envoy's own configuration, if it is given.
	paths      [][]callers.DescriptorPart // the path from the root to each descriptor
	attributes [][2]string                // names and sources
	actions    []rateLimitAction
	documents  []*document
	failClosed bool // a filter has failure_mode_deny
}

func (im *envoyImport) read(root *yaml.Node) {
	doc := newDocument(im.Decoder, root)
	if isEnvoyConfig(doc.top()) { // it is read last, when the domain is known
		im.documents = append(im.documents, doc)
		return
	}
	seen := yamlfile.Fields(im, root, "a configuration", envoyFields, im)
	if root.Kind == yaml.MappingNode && seen["domain"] == nil {
		im.Errorf(yamlfile.FirstOf(root), "domain: edge", "domain is missing")
	}
	if n := len(im.metrics); n > 0 {
		more := ""
		if n > 1 {
			more = fmt.Sprintf(" (and %d similar)", n-1)
		}
		im.At(yamlfile.Note, im.metrics[0], "GET /v1/usage lists the busiest keys of each rule",
			"%s is ignored: it only affects metrics%s", im.metrics[0].Value, more)
	}
}

func (im *envoyImport) where(n *yaml.Node) string { return fmt.Sprintf("%s:%d", im.File, n.Line) }

var envoyFields = []yamlfile.Field[*envoyImport, *envoyImport]{
	yamlfile.TextKey("domain", func(d, im *envoyImport, val *yaml.Node, s string) {
		switch {
		case s == "" || len(s) > callers.MaxDomain:
			d.Errorf(val, "", "domain is %d bytes long; it must be 1 to %d", len(s), callers.MaxDomain)
		case im.domain != "" && im.domain != s:
			d.Errorf(val, "import each domain separately, with --domain", "domain %s: %s defines domain %s, and a policy can have only one domain",
				yamlfile.Quote(s), im.at, yamlfile.Quote(im.domain))
			clear(im.first) // another domain may have the same descriptors
		case im.domain == "":
			im.domain, im.at = s, im.where(val)
		}
	}),
	yamlfile.MapKey("descriptors", func(d, im *envoyImport, key, val *yaml.Node) { im.descriptors(val, nil, "") }),
	// Envoy Gateway writes it. It names the configuration in xDS, and has no effect on limits.
	yamlfile.TextKey("name", func(_, _ *envoyImport, _ *yaml.Node, _ string) {}),
}

type envoyDescriptor struct {
	key, value           string
	limit                *envoyLimit
	next                 *yaml.Node
	shadow, quota, share bool
}

type envoyLimit struct {
	at        *yaml.Node
	name      string
	unit      string
	unitAt    *yaml.Node
	count     uint64
	counted   bool
	unlimited bool
	replaces  []string
}

var envoyDescriptorFields = []yamlfile.Field[*envoyImport, *envoyDescriptor]{
	yamlfile.TextKey("key", func(_ *envoyImport, e *envoyDescriptor, _ *yaml.Node, s string) { e.key = s }),
	yamlfile.TextKey("value", func(_ *envoyImport, e *envoyDescriptor, _ *yaml.Node, s string) { e.value = s }),
	yamlfile.MapKey("rate_limit", func(im *envoyImport, e *envoyDescriptor, key, val *yaml.Node) {
		e.limit = &envoyLimit{at: key}
		yamlfile.Fields(im, val, "rate_limit", envoyLimitFields, e.limit)
	}),
	yamlfile.MapKey("descriptors", func(im *envoyImport, e *envoyDescriptor, key, val *yaml.Node) { e.next = val }),
	yamlfile.FlagKey[*envoyImport]("shadow_mode", func(e *envoyDescriptor) *bool { return &e.shadow }),
	yamlfile.MapKey("quota_mode", func(im *envoyImport, e *envoyDescriptor, key, val *yaml.Node) {
		im.Flag(val, "quota_mode", &e.quota)
		if e.quota {
			im.At(yamlfile.Warning, key, "add shadow: true to a rule that must not deny",
				"quota_mode is not imported: a request is denied when any limit is exceeded, not only when all are")
		}
	}),
	yamlfile.MapKey("detailed_metric", readMetric),
	yamlfile.MapKey("value_to_metric", readMetric),
	yamlfile.FlagKey[*envoyImport]("share_threshold", func(e *envoyDescriptor) *bool { return &e.share }),
	yamlfile.MapKey("metadata", func(im *envoyImport, e *envoyDescriptor, key, val *yaml.Node) {
		im.At(yamlfile.Warning, key, "", "metadata is not imported: Envoy receives the name of the denying rule as dynamic metadata")
	}),
}

func readMetric(im *envoyImport, e *envoyDescriptor, key, val *yaml.Node) {
	set := false
	im.Flag(val, key.Value, &set)
	if set {
		im.metrics = append(im.metrics, key)
	}
}

var limitName = yamlfile.TextKey("name", func(_ *envoyImport, l *envoyLimit, _ *yaml.Node, s string) { l.name = s })

var envoyLimitFields = []yamlfile.Field[*envoyImport, *envoyLimit]{
	yamlfile.TextKey("unit", func(_ *envoyImport, l *envoyLimit, val *yaml.Node, s string) { l.unit, l.unitAt = s, val }),
	yamlfile.TextKey("requests_per_unit", func(im *envoyImport, l *envoyLimit, val *yaml.Node, s string) {
		n, err := strconv.ParseUint(s, 10, 32)
		if err != nil {
			im.Errorf(val, "", "requests_per_unit: %s is not an integer from 0 to 4294967295", yamlfile.Quote(s))
		}
		l.count, l.counted = n, true
	}),
	yamlfile.FlagKey[*envoyImport]("unlimited", func(l *envoyLimit) *bool { return &l.unlimited }),
	limitName,
	yamlfile.MapKey("replaces", func(im *envoyImport, l *envoyLimit, key, val *yaml.Node) {
		for _, n := range im.Items(val, "replaces") {
			of := new(envoyLimit)
			yamlfile.Fields(im, n, "an entry of replaces", []yamlfile.Field[*envoyImport, *envoyLimit]{limitName}, of)
			if of.name == "" {
				im.Errorf(n, "- name: NAME", "replaces: each entry must name another limit")
				continue
			}
			l.replaces = append(l.replaces, of.name)
		}
	}),
}

// descriptors reads a list of descriptors. path has the entries of its ancestors.
func (im *envoyImport) descriptors(list *yaml.Node, path []callers.DescriptorPart, id string) {
	if list.Kind != yaml.SequenceNode {
		im.Errorf(list, "- key: remote_address", "descriptors must be a list")
		return
	}
	if len(path) == callers.MaxDescriptor {
		im.Errorf(list, "", "descriptors are nested more than %d levels deep", callers.MaxDescriptor)
		return
	}
	for _, n := range im.Items(list, "descriptors") {
		e := new(envoyDescriptor)
		seen := yamlfile.Fields(im, n, "a descriptor", envoyDescriptorFields, e)
		if n.Kind != yaml.MappingNode {
			continue
		}
		switch {
		case e.key == "":
			im.Errorf(yamlfile.FirstOf(n), "key: remote_address", "the descriptor is missing key")
			continue
		case strings.ContainsAny(e.key, "=*"):
			im.Errorf(yamlfile.FirstOf(n), "rename it here and in Envoy",
				"key %s: an entry name in a policy cannot contain = or *", yamlfile.Quote(e.key))
			continue
		case len(e.key)+len(e.value) >= callers.MaxEntry:
			im.Errorf(yamlfile.FirstOf(n), "", "key and value are %d bytes in total; the maximum is %d", len(e.key)+len(e.value), callers.MaxEntry-1)
			continue
		case e.share && !strings.Contains(e.value, "*"):
			im.Errorf(seen["share_threshold"], "", "share_threshold requires a value with a *")
		}
		path := append(slices.Clone(path), callers.DescriptorPart{Name: e.key, Value: e.value, Together: e.share})
		id := id + callers.EntryName(e.key) + callers.EntryName(e.value)
		if before := im.first[id]; before != "" {
			im.Errorf(yamlfile.FirstOf(n), "", "duplicate descriptor; first defined at %s", before)
			continue
		}
		im.first[id], im.paths = im.where(n), append(im.paths, path)
		im.add(e, n, path)
		if e.next != nil {
			im.descriptors(e.next, path, id)
		}
	}
}

// add adds the rule for a descriptor, unless it is an inner node without a limit.
func (im *envoyImport) add(e *envoyDescriptor, n *yaml.Node, parts []callers.DescriptorPart) {
	leaf := e.next == nil || len(e.next.Content) == 0
	if e.limit == nil && !leaf {
		return
	}
	r := importedRule{parts: parts, limits: unlimited, file: im.File, line: n.Line}
	if l := e.limit; l != nil {
		r.limits = im.limit(l)
		r.shadow = e.shadow || im.settings.isOn(shadowMode)
		r.replaces = l.replaces
		r.envoyName = l.name
		if slices.Contains(l.replaces, l.name) && l.name != "" {
			im.Errorf(l.at, "", "rate_limit replaces itself")
		}
	}
	r.name = im.ruleName(r.envoyName, parts)
	im.named[r.envoyName] = append(im.named[r.envoyName], r.name)
	im.rules = append(im.rules, r)
}

// envoyWindows maps units to windows. In envoyproxy/ratelimit a month has 30 days and a year 365, by default.
var envoyWindows = map[string]string{"second": "1s", "minute": "1m", "hour": "1h", "day": "1d", "week": "1w", "month": "30d", "year": "365d"}

func (im *envoyImport) limit(l *envoyLimit) string {
	unit := strings.ToLower(l.unit)
	window, known := envoyWindows[unit]
	if unit == "month" && im.settings.isOn(calendarMonth) {
		window = "month"
	}
	switch {
	case l.unlimited && known:
		im.Errorf(l.unitAt, "", "unlimited and unit are mutually exclusive")
	case l.unlimited:
		return unlimited
	case l.unit == "":
		im.Errorf(l.at, "unit: minute", "rate_limit has no unit")
	case !known:
		im.Errorf(l.unitAt, "units: second, minute, hour, day, week, month, year", "unknown unit %s", yamlfile.Quote(l.unit))
	case !l.counted:
		im.At(yamlfile.Warning, l.at, "requests_per_unit: 100", "rate_limit has no requests_per_unit, which defaults to 0 and denies every request")
		return transport.Blocked
	case l.count == 0:
		return transport.Blocked
	default:
		if _, isUsed := im.firstOfUnit[unit]; !isUsed {
			im.firstOfUnit[unit] = place{im.Decoder, l.unitAt}
		}
	}
	return fmt.Sprintf("%d/%s %s", l.count, window, bucket.FixedWindow)
}
