package policy

import (
	"errors"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/lint"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

// Parse validates and compiles one policy file. It returns all errors and warnings in file
// order. If there is an error, the policy is nil. file is used only to label problems. Parse does
// not retain src.
func Parse(file string, src []byte) (*Policy, yamlfile.Problems) {
	return ParseAt(time.Now(), file, src)
}

// ParseAt is like [Parse], but uses now to decide which overrides are reported as expired.
func ParseAt(now time.Time, file string, src []byte) (*Policy, yamlfile.Problems) {
	d := newParser(now, file)
	if ps := d.read(src); ps.Err() {
		return nil, ps
	}
	return d.p, d.Problems
}

// ParseInClear is like [Parse], but accepts secrets in plain text. Parse requires their hashes,
// which `stint policy key` prints. hashKey is the cluster's hash key, or nil.
func (l *Loader) ParseInClear(file yamlfile.File, hashKey []byte, tables ...yamlfile.File) (*Policy, yamlfile.Problems) {
	hash := caller.NewHasher(hashKey)
	d := newParser(time.Now(), file.Name, tables...)
	d.Reader.PlaintextHasher = &hash
	d.TableOptions.OnDemand = l.OnDemand
	if ps := d.read(file.Src); ps.Err() {
		return nil, ps
	}
	d.p.SetHashKey(hashKey)
	return d.p, nil
}

func newParser(now time.Time, file string, tables ...yamlfile.File) *parser {
	p := newPolicy(file)
	of := &yamlfile.Decoder{File: file}
	identity := &callers.Reader{
		Decoder: of,
		Callers: &p.identity,
		NameAt:  []*yaml.Node{nil},
		Used:    []bool{true},
		Exempt:  map[*yaml.Node][]callers.Condition{},
	}
	d := &parser{Reader: identity, now: now, p: p, tables: tables}
	d.responses = &response.Reader{Decoder: of, Attribute: d.showAttribute}
	return d
}

func newPolicy(file string) *Policy {
	identity := callers.Config{ClientIP: request.ClientIP{Headers: []string{"X-Forwarded-For"}}}
	identity.SetIPv6Prefix(64)
	return &Policy{
		File:     file,
		identity: identity,
		denied:   response.DefaultDenied(),
		compiled: compiled{renderer: response.Renderer{Headers: response.DefaultHeaders()}},
	}
}

func (d *parser) read(src []byte) yamlfile.Problems {
	if root := d.Open(src, "policy"); root != nil && d.CheckLookalikes(root) {
		d.readPolicy(root)
		if d.Problems.Err() {
			d.explainIndentation(root)
		}
	}
	if !d.Problems.Err() {
		d.FinishTables(d.p.usesOf)
	}
	if !d.Problems.Err() {
		d.p.unusedAttributes = d.unusedAttributes()
		d.p.compile()
		d.lint()
	}
	d.p.source = string(textfile.Decode(src))
	d.p.version = maphash.Bytes(versionSeed, src)
	d.p.bytes = int64(compiledPerByte*len(src) + len(src) + d.TableBytes)
	for _, r := range d.p.rules {
		r.At = nil
	}
	return d.Finish()
}

// lint adds the warnings that need the whole compiled policy.
func (d *parser) lint() {
	file := lint.File{
		Reader:       d.Reader,
		Policy:       &d.p.spec,
		RulesAt:      d.rulesAt,
		TimeZoneAt:   d.timeZoneAt,
		DefaultKeyAt: d.defaultKeyAt,
		IsBooked:     d.p.IsBooked,
		DroppedKeys:  d.p.droppedKeys,

		DoubtfullySpared: d.p.doubtfullySpared,
	}
	file.Check()
}

// policyFields defines the top level of the format. Fields are read in this order, so that
// definitions precede references.
var policyFields = []yamlfile.Field[*parser, *Policy]{
	yamlfile.TextKey("name", func(d *parser, p *Policy, val *yaml.Node, name string) {
		p.Name = name
		p.Line = val.Line
		d.policyNameAt = val
		d.checkName(val, "name")
	}).Takes(nameSchema).Required().
		Doc("The policy's name: up to 32 lowercase letters, digits and hyphens. Renaming a policy resets its counters."),
	yamlfile.TextKey("domain", readDomain).Takes(schema.TextOfLength(1, callers.MaxDomain)).
		Doc("The domain that Envoy's rate limit filter sends for this policy. Default: the policy's name. See " +
			"docs/guides/envoy-ratelimit.md."),
	yamlfile.SwitchKey[*parser]("method_override", func(p *Policy) *yamlfile.Switch { return &p.identity.MethodOverride }).
		Default(true).
		Doc("A POST with `X-HTTP-Method-Override: DELETE`, or with `_method=DELETE` in its query or a small form, counts under the " +
			"rules for both methods. Set `false` if your API obeys none of these."),
	yamlfile.SwitchKey[*parser]("ignore_case", func(p *Policy) *yamlfile.Switch { return &p.identity.IgnoreCase }).
		Doc("Without it, a path in another case counts under a rule, but is not exempt. With `false` it is another route, and with " +
			"`true` the same route."),
	yamlfile.FlagKey[*parser]("count_denied", func(p *Policy) *bool { return &p.countDenied }).Default(false).
		Doc("Include denied requests in `${current}`. They still do not count against the limit."),
	yamlfile.TextKey("time_zone", func(d *parser, p *Policy, val *yaml.Node, name string) {
		var err error
		p.timeZone, err = bucket.ParseTimeZone(name)
		if bad := new(bucket.ParseError); errors.As(err, &bad) {
			d.Errorf(val, bad.Hint, "time_zone: %s", bad.Msg)
		}
		d.timeZoneAt = val
	}).
		Doc("The time zone, such as `Asia/Shanghai`, for the days, weeks and months of `fixed_window` and for dates in `until`. " +
			"Default: UTC."),
	yamlfile.WordKey[*parser]("failure_mode", func(p *Policy) *transport.Mode { return &p.mode }, transport.Allow, transport.Deny).
		Doc("What to do when no node can decide: `allow` (fail open) or `deny` (fail closed). Default: the value of --failure-mode."),
	yamlfile.WordKey[*parser]("on_split", func(p *Policy) *transport.OnSplit { return &p.onSplit },
		transport.SplitFull, transport.SplitShare, transport.SplitDeny).
		Doc("How much each side of a network partition may allow: `full`, `share` or `deny`. Default: the value of --on-split, or " +
			"else it follows `failure_mode`. See docs/reference/node.md#network-partitions."),
	yamlfile.MapKey("client_ip", func(d *parser, p *Policy, key, val *yaml.Node) { d.ReadClientIP(val) }).
		Takes(callers.ClientIPSchema).
		Doc("How the client IP address is determined."),
	yamlfile.MapKey("tables", func(d *parser, p *Policy, key, val *yaml.Node) { d.ReadTables(p.Name, val, d.tables) }).
		Takes(callers.TablesSchema).
		Doc("Lookup tables, as a map from a name to a file next to the policy, such as `customers.csv`, or to `{ url: … }`. See " +
			"docs/reference/tables.md."),
	yamlfile.MapKey("jwt", func(d *parser, p *Policy, key, val *yaml.Node) { d.ReadJWT(key, val, d.tables) }).
		Takes(callers.JWTSchema).
		Doc("The issuers whose JSON Web Tokens are verified, at most 32. Attributes read their claims. See docs/guides/identity.md."),
	yamlfile.MapKey("attributes", func(d *parser, p *Policy, key, val *yaml.Node) { d.ReadAttributes(val) }).
		Takes(callers.AttributesSchema).
		Doc("Named values to extract from each request. Each has one source, or a list of sources of which the first present is " +
			"used. `ip` is built in. See docs/reference/callers.md#attributes."),
	yamlfile.MapKey("key", func(d *parser, p *Policy, key, val *yaml.Node) { d.defaultKey, d.defaultKeyAt = d.Keys(val) }).
		Takes(callers.KeySchema).
		Doc("The default key, for rules that do not set their own."),
	yamlfile.MapKey("headers", func(d *parser, p *Policy, key, val *yaml.Node) {
		p.renderer.Headers = response.MergeHeaders(nil, d.responses.ReadHeaders(val))
	}).Takes(response.HeadersSchema).
		Doc("Response headers for every request that a rule counts, as a map from name to template. Default: X-RateLimit-Limit, " +
			"X-RateLimit-Remaining and X-RateLimit-Reset. See docs/reference/responses.md."),
	yamlfile.MapKey("denied", func(d *parser, p *Policy, key, val *yaml.Node) { d.responses.ReadDenied(&p.denied, val) }).
		Takes(response.DeniedSchema).
		Doc("The response to a denied request: `status`, `headers`, `body` and `cors`. See docs/reference/responses.md."),
	yamlfile.MapKey("exempt", func(d *parser, p *Policy, key, val *yaml.Node) { p.exempt = d.Exemptions(val) }).
		Takes(callers.ExemptSchema).
		Doc("Requests that bypass every rule."),
	yamlfile.MapKey("rules", readRules).Takes(rulesSchema).Required().
		Doc("The rules by name, at most 1,000. Every matching rule applies. If one denies a request, it counts against none of them."),
	yamlfile.MapKey("notify", readNotify).Takes(schema.ListOf(yamlfile.Object(notifyFields), 0, schema.Unbounded)).
		Doc("Webhooks to notify when a key approaches or exceeds a limit. See docs/guides/webhooks.md."),
	yamlfile.TextKey("quota_page", readQuotaPage).Takes(schema.Matching(`^/[^ ?#{}%*]*$`)).
		Doc("A path, such as `/rate_limit`, at which `stint proxy`, Envoy's `ext_proc` and the middleware serve the caller's limits " +
			"as JSON. Requests to it are not counted. Default: none."),
	yamlfile.MapKey("customer_page", readCustomerPage).Takes(yamlfile.Object(customerPageFields)).
		Doc("The names that the customer page shows. See docs/guides/billing.md#the-customer-page."),
}

func (d *parser) readPolicy(root *yaml.Node) {
	if d.rejectManifest(root) {
		return
	}
	root = d.reindentRules(root)
	seen := yamlfile.Fields(d, root, "a policy", policyFields, d.p)
	if root.Kind != yaml.MappingNode {
		return
	}
	d.checkTemplateLimits()
	if seen["name"] == nil {
		d.At(yamlfile.Error, yamlfile.FirstOf(root), "name: my-api", "name is missing")
	}
	if seen["rules"] == nil {
		d.At(yamlfile.Error, yamlfile.FirstOf(root), "", "the policy has no rules")
	}
}

func (d *parser) rejectManifest(root *yaml.Node) bool {
	kind := yamlfile.ValueOf(root, "kind")
	if kind == nil || yamlfile.ValueOf(root, "apiVersion") == nil {
		return false
	}
	hint := ""
	if data := yamlfile.ValueOf(root, "data"); data != nil && len(data.Content) > 0 {
		hint = "use the contents of data: " + yamlfile.Printable(data.Content[0].Value)
	}
	d.Errorf(yamlfile.FirstOf(root), hint, "this is a Kubernetes manifest of kind %s, not a policy", yamlfile.Quote(kind.Value))
	return true
}

// reindentRules reports rules that are siblings of `rules:` instead of its children. It returns a
// tree with them moved under it, so that parsing can continue.
func (d *parser) reindentRules(root *yaml.Node) *yaml.Node {
	if rules := yamlfile.ValueOf(root, "rules"); rules == nil || !yamlfile.IsNull(rules) {
		return root
	}
	moved, list := *root, yaml.Node{Kind: yaml.MappingNode}
	moved.Content = nil
	var at *yaml.Node
	for i := 0; i+1 < len(root.Content); i += 2 {
		key, val := root.Content[i], root.Content[i+1]
		isField := slices.ContainsFunc(policyFields, func(f yamlfile.Field[*parser, *Policy]) bool { return f.Name == key.Value })
		switch {
		case key.Value == "rules":
			at = key
		case at != nil && !isField && val.Kind == yaml.MappingNode:
			list.Content = append(list.Content, key, val)
		default:
			moved.Content = append(moved.Content, key, val)
		}
	}
	if list.Content == nil {
		return root
	}
	list.Line, list.Column = list.Content[0].Line, list.Content[0].Column
	moved.Content = append(moved.Content, at, &list)
	d.Errorf(list.Content[0], "indent every line of the rules by two more spaces", "rules must be indented under `rules:`")
	return &moved
}

func (d *parser) checkName(n *yaml.Node, what string) {
	const maxName = 32 // names appear in headers, logs and metrics
	if len(n.Value) > maxName || !yamlfile.IsRuleName(n.Value) {
		d.Errorf(n, yamlfile.LikelyName(n.Value, "-", maxName),
			"%s %s: must contain only lowercase letters, digits and -, at most %d characters",
			what, yamlfile.Quote(n.Value), maxName)
	}
}

// A parser holds the state for parsing one policy file.
type parser struct {
	*callers.Reader
	p                     *Policy
	now                   time.Time // determines which overrides have expired
	responses             *response.Reader
	policyNameAt, rulesAt *yaml.Node
	domainAt              *yaml.Node    // nil: the file has no domain
	timeZoneAt            *yaml.Node    // nil: the file has no time zone
	defaultKey            []callers.Key // for rules without their own
	defaultKeyAt          []*yaml.Node
	tables                []yamlfile.File
	rule                  *Rule // the rule being parsed
}

func readQuotaPage(d *parser, p *Policy, val *yaml.Node, s string) {
	if !strings.HasPrefix(s, "/") || strings.ContainsAny(s, "?#{} %*") {
		d.Errorf(val, "quota_page: /rate_limit", "quota_page must be a path without wildcards")
	}
	p.quotaPage = s
}
