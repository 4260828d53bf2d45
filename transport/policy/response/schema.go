package response

import (
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file has the schemas of the values that the tables of fields refer to.

// HeadersSchema describes `headers`.
var HeadersSchema = schema.Named("headers", schema.MapOf(schema.Scalar).WithEntries(0, MaxHeaders).Doc(
	"A map from header name to template. ~ removes a header."))

// DeniedSchema describes `denied`.
var DeniedSchema = schema.Named("denied", yamlfile.Object(DeniedFields))

var (
	statusSchema = schema.AnyOf(schema.Between(400, 599), schema.Exactly(200), schema.Exactly(302), schema.Exactly(303), schema.Exactly(307))
	originSchema = schema.Named("origin", schema.Matching(`^([a-z][a-z0-9+.-]*://[^/ ]+|[*])$`))
	acceptSchema = schema.MapOf(schema.AnyOf(yamlfile.Object(alternativeFields), schema.Schema{Type: schema.Types{"null"}}))
)
