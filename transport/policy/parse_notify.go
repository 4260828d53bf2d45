package policy

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A Notification is an entry of `notify`: a webhook and the events it subscribes to.
type Notification struct {
	URL string
	// SecretFile is the file with the secrets that sign events. If empty, events are not signed.
	SecretFile string
	// Percent lists usage thresholds such as 80, in ascending order. An event is sent when a caller
	// has used that percentage of a limit.
	Percent []int
	// These fields subscribe to the other event types:
	//
	//   - Denied: a limit denied a request.
	//   - WouldDeny: a shadow limit would have denied a request.
	//   - Blocked: an operator's block denied a request.
	//   - Recovered: usage fell below the lowest threshold again.
	//   - NodeFault: a node of the cluster is missing or not ready.
	Denied, WouldDeny, Blocked, Recovered, NodeFault bool
}

// Event types accepted in a webhook's `at` list, in addition to percentages such as 80%.
const (
	MarkDenied    = "denied"
	MarkWouldDeny = "would-deny"
	MarkBlocked   = "blocked"
	MarkRecovered = "recovered"
	MarkNodeFault = "node-fault"
)

// Notify returns the policy's webhooks in file order. The caller must not modify them.
func (p *Policy) Notify() []Notification { return p.notify }

var notifyFields = []yamlfile.Field[*parser, *Notification]{
	yamlfile.TextKey("url", func(d *parser, to *Notification, val *yaml.Node, s string) {
		if u, err := url.Parse(s); err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
			d.Errorf(val, "url: https://hooks.example.com/limits", "url must be an http or https URL")
		} else if strings.Contains(s, "…") {
			d.Errorf(val, "", "url is redacted, as it is shown to tokens with the read role: use the full URL")
		}
		to.URL = s
	}).Takes(schema.Matching(`^https?://`)).Required().
		Doc("The URL that receives webhook events."),
	yamlfile.TextKey("secret_file", func(d *parser, to *Notification, val *yaml.Node, s string) {
		to.SecretFile = s
		if s == "" {
			d.Errorf(val, "", "secret_file: the file name is empty")
		}
	}).
		Doc("A file with the secrets that sign webhook events, one per line."),
	yamlfile.MapKey("at", func(d *parser, to *Notification, key, val *yaml.Node) {
		to.Percent, to.Denied = nil, false // `at` replaces the defaults
		for n, s := range d.Texts(val, "at") {
			digits, isPercent := strings.CutSuffix(s, "%")
			percent, err := strconv.Atoi(digits)
			marks := to.eventFlags()
			switch i := slices.IndexFunc(marks, func(m eventFlag) bool { return m.word == s }); {
			case i >= 0:
				*marks[i].set = true
			case isPercent && err == nil && 1 <= percent && percent <= 100:
				to.Percent = append(to.Percent, percent)
			default:
				d.Errorf(n, "at: [80%, denied]",
					"at: %s is not 1%% to 100%%, denied, would-deny, blocked, recovered or node-fault", yamlfile.Quote(s))
			}
		}
		slices.Sort(to.Percent)
		to.Percent = slices.Compact(to.Percent)
	}).Takes(schema.OneOrList(markSchema, schema.Unbounded)).
		Doc("The usage thresholds and events that trigger the webhook. Default: [80%, denied]."),
}

type eventFlag struct {
	word string
	set  *bool
}

func (to *Notification) eventFlags() []eventFlag {
	return []eventFlag{
		{MarkDenied, &to.Denied},
		{MarkWouldDeny, &to.WouldDeny},
		{MarkBlocked, &to.Blocked},
		{MarkRecovered, &to.Recovered},
		{MarkNodeFault, &to.NodeFault},
	}
}

// subscriptions returns the entries of `at` in canonical order.
func (to *Notification) subscriptions() []string {
	words := yamlfile.TextsOf(to.Percent, func(p *int) string { return strconv.Itoa(*p) + "%" })
	for _, m := range to.eventFlags() {
		if *m.set {
			words = append(words, m.word)
		}
	}
	return words
}

func readNotify(d *parser, p *Policy, key, val *yaml.Node) {
	if val.Kind != yaml.SequenceNode {
		d.Errorf(val, "- url: https://hooks.example.com/limits", "notify must be a list of maps with the fields: url, secret_file, at")
		return
	}
	for _, n := range d.Items(val, "notify") {
		to := Notification{Percent: []int{80}, Denied: true}
		seen := yamlfile.Fields(d, n, "a webhook", notifyFields, &to)
		if n.Kind == yaml.MappingNode && seen["url"] == nil {
			d.Errorf(yamlfile.FirstOf(n), "url: https://hooks.example.com/limits", "the webhook is missing url")
		}
		p.notify = append(p.notify, to)
	}
}
