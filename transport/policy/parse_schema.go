package policy

import (
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file has the schemas of the values that the tables of fields refer to. `make reference` writes
// docs/policy.schema.json from those tables.

var (
	nameSchema  = schema.Named("name", schema.Matching(`^[a-z0-9-]{1,32}$`))
	rulesSchema = schema.MapOf(schema.Named("rule", yamlfile.Object(ruleFields))).WithKeys(nameSchema).WithEntries(1, yamlfile.MaxRules)
	markSchema  = schema.Named("mark", schema.Matching(`^([1-9][0-9]?%|100%|denied|would-deny|blocked|recovered|node-fault)$`))
)

const limitSyntax = `^ *([0-9]+/[^ ]+( +(sliding_window|fixed_window|token_bucket|first_hit_window))?( +burst=[0-9]+)?` +
	`( +(requests|distinct +[^ ]+))?( +lockout=[^ ]+)?( +time_zone=[^ ]+)?( +renews_on=[0-9]+)?` +
	`|[0-9]+ +concurrent +max=[^ ]+) *$`

var limitSchema = schema.Named("limit", schema.Matching(limitSyntax).Doc(
	"A rate limit, COUNT/WINDOW [algorithm] [burst=N] [requests], such as 100/1m, 10000/1d fixed_window, 50/1s "+
		"token_bucket burst=200, 60/1m requests, 5/1h distinct email or 1000/day fixed_window time_zone=Asia/Shanghai. Or a "+
		"concurrency limit, COUNT concurrent max=TIME, such as 20 concurrent max=5m."))

var (
	limitsSchema    = schema.Named("limits", schema.OneOrMore(limitSchema, yamlfile.MaxRuleLimits))
	unlimitedSchema = schema.Exactly(spec.Unlimited).Doc("Apply no limit.")
	blockedSchema   = schema.Exactly(transport.Blocked).Doc("Deny every request.")
	lockoutsSchema  = schema.Named("lockouts", schema.OneOrMore(schema.Matching(`^([0-9]+(\.[0-9]+)?(s|m|h|d|w))+$`), 4))
)
