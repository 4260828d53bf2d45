package callers

import (
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file has the schemas of the values that the tables of fields refer to.

// ClientIPSchema describes `client_ip`.
var ClientIPSchema = yamlfile.Object(ClientIPFields)

// TablesSchema describes `tables`.
var TablesSchema = schema.MapOf(schema.Schema{OneOf: []schema.Schema{schema.Text, schema.Named("tableOrigin", yamlfile.Object(originFields))}})

// JWTSchema describes `jwt`.
var JWTSchema = schema.OneOrMore(issuerSchema, maxIssuers)

var issuerSchema = schema.Named("issuer", yamlfile.Object(issuerFields).Doc(
	"An issuer of JSON Web Tokens. Without jwks_url, jwks_file and secret_file, its keys are found by OpenID "+
		"Connect discovery."))

// AttributesSchema describes `attributes`.
var AttributesSchema = schema.MapOf(schema.AnyOf(
	sourceSchema,
	schema.ListOf(sourceSchema, 1, schema.Unbounded).Doc("A list of sources. The first one present in the request is used."),
)).WithKeys(schema.Schema{Pattern: `^[a-z][a-z0-9_-]{0,31}$`, Not: new(schema.Words("ip", "method", "path", "host"))})

var sourceSchema = schema.Named("source", schema.Object(sourceProperties()).Doc(
	"The source of an attribute: one of header, bearer, basic, query, cookie, path, json, form, ip, descriptor, "+
		"expr, table, certificate, claim or application."))

func sourceProperties() (properties schema.Properties) {
	for kind, name := range request.SourceKinds {
		properties = append(properties, schema.Property{Name: name, Value: sourceValues[request.SourceKind(kind)]})
	}
	return append(properties, sourceFlags...)
}

// sourceValues describes the value of each kind of source.
var sourceValues = map[request.SourceKind]schema.Schema{
	request.FromHeader: schema.Text.Doc(
		"The value of a request header. Your gateway must set this header, and strip it from client requests."),
	request.FromBearer: schema.Text.Doc("The `Bearer` token in the named header, such as Authorization. Always secret."),
	request.FromQuery:  schema.Text.Doc("A query parameter."),
	request.FromCookie: schema.Text.Doc("A cookie. Always secret."),
	request.FromPath:   schema.Text.Doc("The value of a wildcard in the rule's pattern: `id` for `{id}`."),
	request.FromJSON:   schema.Text.Doc("A field of a JSON request body: `email`, or `meta.key` for a nested field."),
	request.FromForm:   schema.Text.Doc("A field of a URL-encoded or multipart form."),
	request.FromBasic: schema.Text.Doc(
		"The `Basic` user name in the named header, such as Authorization. Add `secret` if your API uses an API key as " +
			"the user name."),
	request.FromDescriptor: schema.Text.Doc("An entry of the descriptor that Envoy sends to the rate limit service."),
	request.FromIP: schema.Matching(`^[0-9]{1,2}/[0-9]{1,3}$`).Doc(
		"The client's network, as two prefix lengths: `24/48` means /24 for IPv4 and /48 for IPv6."),
	request.FromExpr:  schema.Text.Doc("A CEL expression that computes the value from the request or from other attributes."),
	request.FromTable: schema.Text.Doc("The name of a table in which to look up the value."),
	request.FromCertificate: schema.Words(request.CertificateFieldNames...).Doc(
		"A field of the verified client certificate: `subject`, `common_name`, `san`, `spiffe_id`, `fingerprint` or " +
			"`principal`. See docs/guides/identity.md#client-certificates."),
	request.FromClaim: schema.TextOfLength(0, maxClaimName).Doc(
		"A claim of the request's verified JSON Web Token: `sub`, or `org.plan` for a nested claim. See " +
			"docs/guides/identity.md."),
	request.FromApplication: schema.Exactly(true).Doc(
		"`true`: only the application supplies the value, through the `attributes` of its middleware or in a check. It " +
			"is never read from the request."),
	request.FromPassword: schema.Text.Doc("The `Basic` password in the named header, such as Authorization. Always secret."),
}

var sourceFlags = schema.Properties{
	{Name: "secret", Value: schema.Flag.Doc(
		"Hash the value, so that logs, metrics and other nodes see only the hash. The default is true for a known " +
			"credential, such as X-Api-Key.")},
	{Name: "lower", Value: schema.Flag.Doc(
		"Trim the value, convert it to lowercase and normalize its Unicode, so that a precomposed é equals an e with a " +
			"combining accent.")},
	{Name: "scheme", Value: schema.Text.Doc(
		"With `header`: use only the credentials after this scheme, such as `Token` in `Authorization: Token abc`. " +
			"Always secret.")},
	{Name: "by", Value: schema.Text.Doc(
		"With `table`: the attribute to look up, or several such as `api_key+model`. The table's key columns must have " +
			"the same names.")},
	{Name: "column", Value: schema.Text.Doc(
		"With `table`: the column that contains the value. Without it, the value is `true` for every caller in the " +
			"table.")},
}

// SourceFlags names the fields that a source may have beside its kind.
var SourceFlags = yamlfile.TextsOf(sourceFlags, func(p *schema.Property) string { return p.Name })

// KeySchema describes `key`.
var KeySchema = schema.Named("key", schema.OneOrMore(schema.Text, yamlfile.MaxItems).Doc(
	"The attributes to count by, as a list of alternatives of the form ATTRIBUTE or ATTRIBUTE+ATTRIBUTE. The first "+
		"whose attributes are all present is used. With `everyone`, all callers share one counter. Default: the policy's `key`. "+
		"See docs/reference/callers.md#key."))

var valuesSchema = schema.Named("values", schema.OneOrMore(schema.Scalar, schema.Unbounded).Doc(
	"A value or a list of values. ~ matches an absent attribute, and the wildcard * matches any text."))

// ConditionsSchema describes a map from attributes to the values that they must have.
var ConditionsSchema = schema.MapOf(schema.Named("condition", schema.AnyOf(valuesSchema, yamlfile.Object(NotFields))))

// ExemptSchema describes `exempt`.
var ExemptSchema = schema.Named("exempt", schema.OneOrMore(schema.AnyOf(pattern.Schema, ConditionsSchema), yamlfile.MaxItems))

// DescriptorSchema describes a rule's `descriptor`.
var DescriptorSchema = schema.OneOrMore(schema.Named("entry", schema.AnyOf(entrySchema, yamlfile.Object(TogetherFields))), MaxDescriptor)

var entrySchema = schema.Named("entryText", schema.Matching(`^[^=*]+(=.+)?$`).Doc(
	"NAME matches any value, and NAME=VALUE a specific one. In VALUE, the wildcard * matches any text."))
