package callers

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

var ClientIPFields = []yamlfile.Field[*Reader, *request.ClientIP]{
	yamlfile.MapKey("trusted_proxies", readTrusted).
		Takes(schema.AnyOf(schema.Text, schema.Between(0, maxHops), schema.ListOf(schema.Text, 0, yamlfile.MaxItems))).
		Doc("The proxies that are trusted to report the client IP address: addresses, CIDR ranges, `private`, or a number of hops. " +
			"Default: none. See docs/reference/callers.md#client_iptrusted_proxies."),
	yamlfile.MapKey("headers", func(d *Reader, c *request.ClientIP, key, val *yaml.Node) {
		c.Headers = nil
		for n, s := range d.Texts(val, "headers") {
			if request.CheckHeaderName(d.Decoder, n) {
				c.Headers = append(c.Headers, pattern.CanonicalHeader(s))
			}
		}
	}).Takes(schema.OneOrList(schema.Text, yamlfile.MaxItems)).
		Doc("The headers in which trusted proxies report the client IP address. The first one present is used. Default: " +
			"X-Forwarded-For."),
	yamlfile.TextKey("ipv6_prefix", func(d *Reader, c *request.ClientIP, val *yaml.Node, s string) {
		n, err := strconv.Atoi(strings.TrimPrefix(s, "/"))
		if err != nil || n < 0 || n > 128 {
			d.Errorf(val, "a customer usually gets a /64", "ipv6_prefix %s: must be an integer from 0 to 128", yamlfile.Quote(s))
			return
		}
		d.Callers.SetIPv6Prefix(n)
	}).Takes(schema.Between(0, 128)).Default(64).
		Doc("The prefix length that identifies one IPv6 caller."),
}

func (d *Reader) ReadClientIP(val *yaml.Node) {
	seen := yamlfile.Fields(d, val, "client_ip", ClientIPFields, &d.Callers.ClientIP)
	if h := seen["headers"]; h != nil && seen["trusted_proxies"] == nil {
		d.At(yamlfile.Warning, h, "trusted_proxies: [10.0.0.7], the address of your proxy",
			"headers has no effect: these headers are read only from trusted_proxies, which is not set")
	}
}

// maxHops is the maximum number of chained proxies. It is far above any real deployment.
const maxHops = 32

func readTrusted(d *Reader, c *request.ClientIP, key, val *yaml.Node) {
	c.Configured = true
	for n, s := range d.Texts(val, "trusted_proxies") {
		hops, err := strconv.Atoi(s)
		prefix, ok := caller.ParseNetwork(s)
		switch {
		case err == nil && len(val.Content) > 1:
			d.Errorf(n, "trusted_proxies: "+s, "trusted_proxies: a hop count cannot be combined with addresses")
		case err == nil && (hops < 0 || hops > maxHops):
			d.Errorf(n, "", "trusted_proxies: the hop count %s must be from 0 to %d", s, maxHops)
		case err == nil:
			c.Hops = hops
		case s == "private":
			c.Trusted = append(c.Trusted, request.PrivateRanges...)
		case !ok:
			hint, _ := caller.NearNetwork(s)
			d.Errorf(n, cmp.Or(hint, yamlfile.DidYouMean(s, []string{"private"})),
				"trusted_proxies: %s is not an address, a CIDR or private", yamlfile.Quote(s))
		default:
			c.Trusted, c.Listed = append(c.Trusted, prefix), append(c.Listed, prefix)
			if prefix.Bits() == 0 {
				d.At(yamlfile.Warning, n, "", "every address is a trusted proxy, so any caller can spoof its address")
			}
		}
	}
}

func (d *Reader) ReadAttributes(val *yaml.Node) {
	if val.Kind != yaml.MappingNode {
		d.Errorf(val, "user: { header: X-User-Id }", "attributes must be a map of names to sources")
		return
	}
	d.Entries(val, "attributes", "attribute ", func(name, from *yaml.Node) {
		// Other invalid names are still defined, so that they are not also reported as unknown.
		if !d.attributeName(name) && name.Value == "ip" {
			return
		}
		var sources []request.Source
		var unstated []int
		what, list := "attribute "+yamlfile.Quote(name.Value), []*yaml.Node(nil)
		if yamlfile.IsNull(from) || (from.Kind == yaml.SequenceNode && len(from.Content) == 0) {
			d.Errorf(name, name.Value+": { application: true } if your application supplies it", "%s has no source", what)
		} else {
			list = d.Items(from, what)
		}
		for _, n := range list {
			s, ok := d.source(n, name.Value)
			if ok && s.Kind == request.FromApplication && len(list) > 1 {
				ok = d.Errorf(n, "define a second attribute for the other source, and list both in the key",
					"%s: application cannot be combined with other sources, because only the application supplies the value", what)
			}
			if ok && !hasField(n, "secret") {
				unstated = append(unstated, len(sources))
			}
			if ok {
				sources = append(sources, s)
			}
		}
		hideCredentials(name.Value, sources, unstated)
		d.Callers.Attributes = append(d.Callers.Attributes, d.Callers.NewAttribute(name.Value, sources))
		d.NameAt = append(d.NameAt, name)
		d.Used = append(d.Used, false)
	})
}

func hasField(mapping *yaml.Node, name string) bool {
	for i := 0; i < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == name {
			return true
		}
	}
	return false
}

func (d *Reader) attributeName(n *yaml.Node) bool {
	const maxLen = 32
	s := n.Value
	switch s {
	case "ip":
		return d.Errorf(n, "", `"ip" is the client's address and cannot be redefined; see client_ip`)
	case "method", "path", "host":
		return d.Errorf(n, "choose another name",
			"%s is reserved for the request's %s in the native API and cannot be an attribute name", yamlfile.Quote(s),
			s)
	}
	ok := len(s) <= maxLen && s == strings.ToLower(s) && yamlfile.IsAlnumOr(s, "-_") && s[0] >= 'a'
	if !ok {
		d.Errorf(n, yamlfile.LikelyName(s, "_", maxLen),
			"attribute %s: must start with a letter and contain only lowercase letters, digits, _ and -, at most %d characters",
			yamlfile.Quote(s), maxLen)
	}
	return ok
}

func (d *Reader) source(n *yaml.Node, of string) (s request.Source, ok bool) {
	what := "attribute " + yamlfile.Quote(of) + ": "
	if n.Kind != yaml.MappingNode {
		return s, d.Errorf(n, likelySource(n.Value), "%sa source must be a map with the fields: %s", what,
			strings.Join(append(request.SourceKinds, SourceFlags...), ", "))
	}
	var from *yaml.Node
	flags := map[string]*yaml.Node{}
	d.Entries(n, "a source", "", func(key, val *yaml.Node) {
		word, kind := key.Value, slices.Index(request.SourceKinds, key.Value)
		switch {
		case slices.Contains(SourceFlags, word):
			flags[word] = val
			return
		case kind < 0:
			known := append(request.SourceKinds, SourceFlags...)
			d.Errorf(key, cmp.Or(yamlfile.DidYouMean(word, known), "known: "+strings.Join(known, ", ")),
				"%sunknown source %s", what, yamlfile.Quote(word))
		case from != nil:
			d.Errorf(key, "[{ "+from.Value+": ... }, { "+word+": ... }]",
				"%s and %s cannot be in one source: use a list; the first source present is used", from.Value, word)
			return
		case request.SourceKind(kind) == request.FromApplication:
			s, ok = d.applicationSource(val, of)
		case val.Kind == yaml.SequenceNode:
			asSource := func(n **yaml.Node) string { return "{ " + word + ": " + (*n).Value + " }" }
			list := yamlfile.Join(val.Content[:min(len(val.Content), 3)], ", ", asSource)
			d.Errorf(val, "["+list+"]", "%s%s takes a single name: use a list of sources; the first source present is used", what, word)
		case request.SourceKind(kind) == request.FromExpr:
			s, ok = d.Expression(val, "expr", expr.Text)
		default:
			s.Kind = request.SourceKind(kind)
			s.Name, ok = d.Text(val, word)
			ok = ok && d.SourceName(&s, val)
		}
		from = key // even if invalid, so that the source is not also reported as missing
	})
	for name, into := range map[string]*bool{"secret": &s.Secret, "lower": &s.Lower} {
		if flags[name] != nil {
			d.Flag(flags[name], name, into)
		}
	}
	if from == nil {
		return s, d.Errorf(n, "{ header: X-User-Id }", "%smissing source", what)
	}
	if ok && s.Kind == request.FromTable {
		ok = d.tableSource(&s, from, flags)
	}
	if flags["scheme"] != nil && ok {
		ok = d.scheme(&s, flags["scheme"], what)
	}
	if ok && (s.Kind == request.FromBearer || s.Kind == request.FromPassword || s.Kind == request.FromCookie || s.Scheme != "") {
		if flags["secret"] != nil && !s.Secret {
			d.Errorf(flags["secret"], "", "%sa %s is always secret", what, cmp.Or(s.Scheme, request.SourceKinds[s.Kind]))
		}
		s.Secret = true
	}
	return s, ok
}

// applicationSource reads { application: true } for the attribute of this name.
func (d *Reader) applicationSource(val *yaml.Node, attribute string) (s request.Source, ok bool) {
	if val.Kind != yaml.ScalarNode || !slices.Contains([]string{"true", "True", "TRUE"}, val.Value) {
		return s, d.Errorf(val, attribute+": { application: true }",
			"attribute %s: application must be true; the application supplies the value under the attribute's name", yamlfile.Quote(attribute))
	}
	return request.Source{Kind: request.FromApplication, Name: attribute}, true
}

func (d *Reader) scheme(s *request.Source, n *yaml.Node, what string) bool {
	text, ok := d.Text(n, "scheme")
	switch {
	case !ok:
	case s.Kind != request.FromHeader:
		d.Errorf(n, "{ header: Authorization, scheme: "+text+" }", "%sscheme can only be used with header, not with %s",
			what, request.SourceKinds[s.Kind])
	case strings.EqualFold(text, "Basic"):
		d.Errorf(n, "{ basic: "+s.Name+" }", "%sthe Basic scheme carries a user name and a password: use the basic source", what)
	case text == "" || strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r >= 0x7f || r == ',' || r == '=' }):
		d.Errorf(n, "scheme: Token", "%s%s is not a valid scheme: it must be one word without spaces", what, yamlfile.Quote(text))
	default:
		s.Scheme = text
		return true
	}
	return false
}

func (d *Reader) SourceName(s *request.Source, n *yaml.Node) bool {
	switch {
	case s.Name == "":
		return d.Errorf(n, "", "%s: the name is empty", request.SourceKinds[s.Kind])
	case s.Kind == request.FromClaim:
		return d.claimSource(s, n)
	case s.FindHeader():
		d.lintCredentialsHeader(s, n)
		return request.CheckHeaderName(d.Decoder, n)
	case s.Kind == request.FromIP:
		four, six, _ := strings.Cut(s.Name, "/")
		v4, _ := strconv.ParseUint(four, 10, 8)
		v6, _ := strconv.ParseUint(six, 10, 8)
		s.PrefixLengths = (request.PrefixLengths{IPv4: int(v4), IPv6: int(v6)})
		if v4 < 1 || v4 > 32 || v6 < 1 || v6 > 128 {
			return d.Errorf(n, "ip: 24/48 groups IPv4 addresses by /24 and IPv6 addresses by /48",
				"ip: %s is not a pair of IPv4 and IPv6 prefix lengths", yamlfile.Quote(s.Name))
		}
	case s.Kind == request.FromPath && strings.ContainsAny(s.Name, "{}/."):
		return d.Errorf(n, "path: "+pattern.WildcardName(strings.Trim(s.Name, "{}/.")),
			"path: %s is not a valid wildcard name", yamlfile.Quote(s.Name))
	case s.Kind == request.FromCertificate && !slices.Contains(request.CertificateFieldNames, s.Name):
		known := request.CertificateFieldNames
		return d.Errorf(n, cmp.Or(yamlfile.DidYouMean(s.Name, known), "known: "+strings.Join(known, ", ")),
			"certificate: unknown field %s", yamlfile.Quote(s.Name))
	case s.Kind == request.FromJSON:
		PlainPath(d.Decoder, yamlfile.Warning, n, s.Name)
	}
	return true
}

// lintCredentialsHeader reports sources such as `bearer: true`, which read a header that no client sends.
func (d *Reader) lintCredentialsHeader(s *request.Source, n *yaml.Node) {
	if s.Kind != request.FromBearer && s.Kind != request.FromBasic && s.Kind != request.FromPassword {
		return
	}
	if !slices.Contains([]string{"true", "yes", "on", "bearer", "basic", "authorisation", "http_authorization"}, strings.ToLower(s.Name)) {
		return
	}
	kind := request.SourceKinds[s.Kind]
	d.At(yamlfile.Warning, n, kind+": Authorization", "%s takes the name of a header, so this reads the header %s", kind, yamlfile.Quote(s.Name))
}

// PlainPath checks that a JSON path consists only of field names. A request's fields can have any
// name, so callers pass a warning as the severity for those.
func PlainPath(d *yamlfile.Decoder, s yamlfile.Severity, n *yaml.Node, path string) bool {
	if names := strings.Count(path, ".") + 1; names > maxFieldDepth {
		return d.Errorf(n, "", "json %s is %d levels deep; the maximum is %d", yamlfile.Quote(path), names, maxFieldDepth)
	}
	if strings.ContainsAny(path, "[]") {
		d.At(s, n, "", "json %s: array elements are not supported, only object fields", yamlfile.Quote(path))
		return false
	}
	if plain := strings.TrimLeft(path, "$./"); plain != path && plain != "" { // JSONPath, jq or a JSON pointer
		d.At(s, n, "json: "+strings.ReplaceAll(plain, "/", "."), "json %s: use only field names separated by dots", yamlfile.Quote(path))
		return false
	}
	return true
}

const (
	maxFieldDepth = 8  // names in a path
	MaxFieldName  = 64 // bytes of a name
)

// A Reader parses the sections of a policy file that identify callers into Callers.
type Reader struct {
	*yamlfile.Decoder
	language        expr.Language
	tables          map[string]*table.Builder
	tableSources    []ownedSource
	TableOptions    table.Options
	TableBytes      int // the estimated memory that the policy keeps for its tables
	Callers         *Config
	JWTAt           *yaml.Node                 // the key of the `jwt` section, or nil
	PlaintextHasher *caller.Hasher             // hashes plaintext secrets in the file; if nil, they are errors
	NameAt          []*yaml.Node               // by attribute: its name
	Used            []bool                     // by attribute: a key, a condition or an override names it
	Exempt          map[*yaml.Node][]Condition // the conditions of exemptions, by their YAML node
}
