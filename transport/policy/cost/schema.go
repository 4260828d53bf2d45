package cost

import (
	"math"

	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file has the schemas of the values that the tables of fields refer to.

// Schema describes `cost`.
var Schema = schema.AnyOf(
	hitsSchema,
	schema.MapOf(hitsSchema).WithKeys(schema.Schema{Pattern: `/|^default$`}).WithEntries(1, schema.Unbounded).Doc(
		"A map from pattern to cost, such as GET /search: 5. The highest matching cost applies, or `default` if no "+
			"pattern matches."),
	yamlfile.Object(CostFields).Doc("Where to read the cost in the request: one of header, query, json, form or expr."),
)

var hitsSchema = schema.Named("hits", schema.Between(1, math.MaxUint32))

// OutcomesSchema describes `outcomes`.
var OutcomesSchema = schema.AnyOf(statusesSchema, yamlfile.Object(outcomeFields).WithEntries(1, schema.Unbounded))

var (
	statusSchema   = schema.Named("outcome", schema.AnyOf(schema.Between(200, 599), schema.Matching(`^([2-5][0-9][0-9]|[2-5][xX][xX])$`)))
	statusesSchema = schema.Named("outcomeList", schema.OneOrMore(statusSchema, schema.Unbounded))
)
