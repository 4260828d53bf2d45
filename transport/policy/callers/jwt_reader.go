package callers

import (
	"net/netip"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/policy/jwt/jwks"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

const (
	maxIssuers   = 32
	maxClaimName = 256 // bytes

	issuerExample = `{ issuer: "https://id.example.com/", audience: api }`
)

// issuerFields defines an entry of `jwt`.
var issuerFields = []yamlfile.Field[*Reader, *Issuer]{
	yamlfile.TextKey("issuer", func(d *Reader, i *Issuer, val *yaml.Node, s string) {
		i.Location.Issuer = s
		d.checkJWTText(val, "issuer")
		if strings.Contains(strings.ReplaceAll(s, jwks.TenantID, ""), "{") {
			d.At(yamlfile.Warning, val, "the only placeholder is "+jwks.TenantID, "issuer is compared literally, including its braces")
		}
	}).Takes(schema.TextOfLength(1, schema.Unbounded)).Required().
		Doc("The exact `iss` claim of the tokens, including any trailing slash. `{tenantid}` stands for the `tid` claim. `\"*\"` " +
			"accepts every issuer and tokens without one, and needs keys of its own. Required."),
	yamlfile.MapKey("audience", func(d *Reader, i *Issuer, _, val *yaml.Node) {
		for n, s := range d.Texts(val, "audience", "audience: api") {
			d.checkJWTText(n, "audience")
			i.Audiences = append(i.Audiences, s)
		}
		slices.Sort(i.Audiences)
	}).Takes(schema.Schema{Type: schema.Types{"string", "array"}, MinItems: 1, Items: &schema.Text}).Required().
		Doc("The `aud` claim of the tokens, or a list of which a token needs one. In a token without `aud`, `client_id` is compared. " +
			"`\"*\"` accepts every audience. Required."),
	yamlfile.TextKey("jwks_url", func(d *Reader, i *Issuer, val *yaml.Node, s string) {
		i.URL = s
		if d.checkJWTText(val, "jwks_url") && !d.checkKeyURL(val) {
			d.Errorf(val, "jwks_url: https://id.example.com/keys", "jwks_url must be an http or https URL")
		}
	}).Takes(schema.Matching(`^https?://`)).
		Doc("The URL of the issuer's JSON Web Key Set. Default: the one that OpenID Connect discovery finds at `issuer`. With " +
			"`{kid}`, it is the URL of one key in PEM format."),
	yamlfile.TextKey("jwks_file", func(d *Reader, i *Issuer, val *yaml.Node, s string) {
		i.File = s
		d.checkJWTText(val, "jwks_file")
	}).
		Doc("A file next to the policy with the issuer's JSON Web Key Set."),
	yamlfile.TextKey("secret_file", func(d *Reader, i *Issuer, val *yaml.Node, s string) {
		i.SecretFile = s
		d.checkJWTText(val, "secret_file")
	}).
		Doc("A file on each node with the issuer's shared secrets, one per line."),
	yamlfile.TextKey("algorithm", func(d *Reader, i *Issuer, val *yaml.Node, s string) {
		allowed, keys := jwks.RSAAlgorithms, "RSA keys without alg"
		if i.SecretFile != "" {
			allowed, keys = jwks.HMACAlgorithms, "the secrets"
		}
		if !slices.Contains(allowed, s) {
			d.Errorf(val, "all other keys determine their own algorithm", "algorithm %s: the algorithm of %s must be one of %s",
				yamlfile.Quote(s), keys, strings.Join(allowed, ", "))
		} else if s != allowed[0] { // the default has one spelling, so that it does not change the digest
			i.Algorithm = s
		}
	}).Takes(schema.Words(slices.Concat(jwks.RSAAlgorithms, jwks.HMACAlgorithms)...)).
		Doc("The algorithm of RSA keys that have no `alg`, or of the secrets. Default: RS256, or HS256 with `secret_file`."),
	yamlfile.TextKey("header", func(d *Reader, i *Issuer, val *yaml.Node, s string) {
		i.From = request.Source{Kind: request.FromHeader, Name: s}
		d.SourceName(&i.From, val)
	}).
		Doc("The header with the token, with or without a scheme such as `Bearer`. Default: Authorization."),
	yamlfile.TextKey("cookie", func(d *Reader, i *Issuer, val *yaml.Node, s string) {
		i.From = request.Source{Kind: request.FromCookie, Name: s}
		d.SourceName(&i.From, val)
	}).
		Doc("The cookie with the token, instead of a header."),
	yamlfile.TextKey("query", func(d *Reader, i *Issuer, val *yaml.Node, s string) {
		i.From = request.Source{Kind: request.FromQuery, Name: s}
		d.SourceName(&i.From, val)
	}).
		Doc("The query parameter with the token, instead of a header. Browsers cannot set headers on a WebSocket."),
	yamlfile.TextKey("leeway", func(d *Reader, i *Issuer, val *yaml.Node, s string) {
		var err error
		i.Leeway, err = time.ParseDuration(s)
		if err != nil || i.Leeway < 0 || i.Leeway > jwt.MaxLeeway {
			d.Errorf(val, "leeway: 5m", "leeway %s must be a duration from 0s to 24h", yamlfile.Quote(s))
		}
	}).
		Doc("How long a token keeps its claims after `exp`, from 0s to 24h. Use at least what your API allows. Default: 5m."),
	yamlfile.TextKey("signer", func(d *Reader, i *Issuer, val *yaml.Node, s string) {
		i.Signer = s
		if !loadBalancerARN.MatchString(s) {
			d.Errorf(val, "signer: arn:aws:elasticloadbalancing:REGION:ACCOUNT:loadbalancer/app/NAME/ID",
				"signer must be the ARN of an Application Load Balancer")
		}
	}).Takes(schema.Matching(`^arn:`)).
		Doc("The ARN of the AWS Application Load Balancer that signs the tokens. It sets the defaults of `header` and `jwks_url`."),
}

// loadBalancerARN has the partition and the region as its groups.
var loadBalancerARN = regexp.MustCompile(`^arn:(aws[a-z-]*):elasticloadbalancing:([a-z0-9-]+):\d+:loadbalancer/app/.+$`)

// applySignerDefaults sets the header and the keys of an AWS load balancer.
func (d *Reader) applySignerDefaults(i *Issuer, seen map[string]*yaml.Node, namesCarrier, namesKeys bool) {
	if !namesCarrier {
		const header = "X-Amzn-Oidc-Data"
		i.From = request.Source{Kind: request.FromHeader, Name: header, Header: header}
	}
	switch arn := loadBalancerARN.FindStringSubmatch(i.Signer); {
	case namesKeys || arn == nil:
	case arn[1] == "aws":
		i.URL = "https://public-keys.auth.elb." + arn[2] + ".amazonaws.com/" + jwks.KeyID
	default:
		d.Errorf(seen["signer"], `jwks_url: "https://HOST/`+jwks.KeyID+`"`, "the address of the keys in partition %s is not known: add jwks_url", arn[1])
	}
}

func (d *Reader) checkJWTText(n *yaml.Node, field string) bool {
	switch {
	case n.Value == "":
		return d.Errorf(n, "", "%s is empty", field)
	case strings.HasSuffix(n.Value, "/…"):
		return d.Errorf(n, "", "%s is redacted, as it is shown to tokens with the read role: use the full URL", field)
	}
	return true
}

// checkKeyURL reports whether keys can be fetched from a URL, and warns if that is not secure.
func (d *Reader) checkKeyURL(n *yaml.Node) bool {
	u, err := url.Parse(n.Value)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
		return false
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	if u.Scheme == "http" && u.Hostname() != "localhost" && !ip.IsLoopback() {
		d.At(yamlfile.Warning, n, "use https", "keys are fetched without TLS: whoever can alter that traffic can forge tokens")
	}
	return true
}

// ReadJWT reads `jwt`. files are the candidates for the key sets that it names.
func (d *Reader) ReadJWT(key, val *yaml.Node, files []yamlfile.File) {
	config := new(JWT)
	d.Callers.JWT, d.JWTAt = config, key
	items := d.Items(val, "jwt", "jwt: ["+issuerExample+"]")
	if len(items) > maxIssuers {
		d.Errorf(key, "", "jwt has %d issuers; the maximum is %d", len(items), maxIssuers)
		return
	}
	for _, n := range items {
		i := d.issuer(n, files)
		isSame := func(other *Issuer) bool {
			return other.Location == i.Location && other.File == i.File && other.Signer == i.Signer && sameCarrier(&other.From, &i.From)
		}
		if i.Location.Issuer != "" && slices.ContainsFunc(config.Issuers, isSame) {
			d.Errorf(yamlfile.FirstOf(n), "audience: [one, another]", "issuer %s appears twice for %s %s, with the same keys",
				yamlfile.Quote(i.Location.Issuer), request.SourceKinds[i.From.Kind], i.From.Name)
		}
		config.Issuers = append(config.Issuers, i)
	}
}

func (d *Reader) issuer(n *yaml.Node, files []yamlfile.File) *Issuer {
	i := &Issuer{From: request.Source{Kind: request.FromHeader, Name: "Authorization", Header: "Authorization"}}
	i.Leeway = jwt.DefaultLeeway
	seen := yamlfile.Fields(d, n, "an issuer", issuerFields, i)
	if n.Kind != yaml.MappingNode {
		return i
	}
	if seen["issuer"] == nil {
		d.Errorf(yamlfile.FirstOf(n), issuerExample, `issuer is missing: it must equal the iss claim of the tokens, or be "*" if they have none`)
	}
	if seen["audience"] == nil {
		d.Errorf(yamlfile.FirstOf(n), `audience: api, or "`+jwt.Any+`" to accept tokens for any API`,
			"audience is missing: it must equal the aud claim of the tokens")
	}
	namesCarrier := d.atMostOne(seen, "list the issuer twice", "header", "cookie", "query")
	namesKeys := d.atMostOne(seen, "list the issuer twice", "jwks_url", "jwks_file", "secret_file")
	if seen["signer"] != nil {
		d.applySignerDefaults(i, seen, namesCarrier, namesKeys)
		namesKeys = true
	}
	switch {
	case i.File != "":
		d.readKeySet(i, yamlfile.Deref(yamlfile.ValueOf(n, "jwks_file")), files)
	case i.HasURLPerKey() && seen["signer"] == nil:
		d.At(yamlfile.Warning, seen["jwks_url"], "add signer", "if these are the keys of AWS load balancers, any of them can sign tokens for this policy")
	case i.URL != "" && i.Signer == "" && i.Location.Issuer == jwt.Any && slices.Contains(i.Audiences, jwt.Any):
		d.At(yamlfile.Warning, seen["issuer"], "name the issuer or the audience",
			"every token that these keys sign is accepted, also one for another customer of the provider")
	case !namesKeys && i.Location.Issuer != "":
		if at := yamlfile.Deref(yamlfile.ValueOf(n, "issuer")); !d.checkKeyURL(at) {
			d.Errorf(at, "add jwks_url, jwks_file or secret_file", "issuer is not a URL, so its keys cannot be discovered")
		}
	}
	return i
}

// atMostOne reports an error if several of the fields are present. It returns whether any is.
func (d *Reader) atMostOne(seen map[string]*yaml.Node, hint string, fields ...string) bool {
	present := slices.DeleteFunc(fields, func(field string) bool { return seen[field] == nil })
	if len(present) > 1 {
		d.Errorf(seen[present[1]], hint, "%s cannot be combined with %s", present[1], present[0])
	}
	return len(present) > 0
}

func (d *Reader) readKeySet(i *Issuer, at *yaml.Node, files []yamlfile.File) {
	path := filepath.Join(filepath.Dir(d.File), i.File)
	found := slices.IndexFunc(files, func(f yamlfile.File) bool { return f.Name == path })
	if found < 0 || i.File != filepath.Base(i.File) {
		d.Errorf(at, "", "jwks_file: cannot read file %s in the policy's directory", yamlfile.Quote(i.File))
		return
	}
	keys, err := jwks.Parse(textfile.Decode(files[found].Src), i.Algorithm)
	if err != nil {
		d.Errorf(at, "", "jwks_file %s: %v", yamlfile.Quote(i.File), err)
		return
	}
	if keys.Skipped != nil {
		d.At(yamlfile.Warning, at, "", "jwks_file %s: %v, so its tokens have no claims", yamlfile.Quote(i.File), keys.Skipped)
	}
	i.Source.Store(jwks.Fixed(keys))
	d.TableBytes += len(files[found].Src)
}

// claimSource registers the claim that a source reads.
func (d *Reader) claimSource(s *request.Source, n *yaml.Node) bool {
	config := d.Callers.JWT
	switch {
	case config == nil:
		return d.Errorf(n, "jwt: ["+issuerExample+"]", "claim needs a jwt section, which says whose tokens to verify")
	case len(s.Name) > maxClaimName:
		return d.Errorf(n, "", "claim: the name is %d bytes; the maximum is %d", len(s.Name), maxClaimName)
	}
	config.Claims = yamlfile.AppendUnique(config.Claims, s.Name)
	s.Claim = slices.Index(config.Claims, s.Name)
	return true
}
