// Package policy parses policy files and applies them to requests. A policy is a YAML file that
// defines the rate limits of an API: how callers are identified, which limits apply, and which
// headers and responses are sent.
//
// # Parsing
//
// [Parse] compiles one file into a [Policy], and [Load] reads several. Both report all problems
// in a single pass, each with its position and, where possible, a suggested fix. Constructs that
// are valid but probably unintended produce warnings. [WriteCheck] prints a summary of a valid
// policy, so that its author can confirm what it does.
//
// # Evaluating requests
//
// [Policy.Plan] matches a request against the rules. It produces one check per distinct key, with
// the limits of all rules that count by that key. A [transport.Checker] decides the checks, and
// [Policy.Render] turns the decisions into a status, headers and body. In steady state Plan and
// Render do not allocate.
//
// Some rules depend on the API's response: for the request's final cost, for whether it counts, or
// to release a concurrency slot. In an integration that sees responses, [Plan.Work] records what
// the request reserved, and package admission settles it. [Policy.WithoutAnswers] describes how
// these rules behave in other integrations.
//
// Rules with `per: message` count the messages of a WebSocket or a gRPC stream, which only the proxy
// sees. [Policy.Plan] leaves them out.
//
// # Scope
//
// The package makes no rate limit decisions and opens no sockets. It reads the clock only to detect
// expired overrides ([Parse]) and to limit the CPU time for invalid tokens. It does not send webhook
// events: a node sends them to the webhooks that [Policy.Notify] returns. Nor does it fetch the keys
// for JSON Web Tokens; see [Policy.FetchKeys].
//
// # Where things are
//
//	bytes → yamlfile → parse*.go → compile.go → lint*.go → Policy
//	Request → pattern, request, callers → candidates.go → plan*.go → Plan → (a Checker) → render.go → Answer
//
// The field tables (policyFields in parse.go, ruleFields in parse_rules.go, …) define the file format,
// and docs/policy.schema.json is tested against them.
//
// Each larger feature has a package below this one, with its parsing, evaluation and messages:
//
//	pattern   `match`
//	request   the sources of attributes: headers, cookies, the query, the body and the address
//	callers   attributes, keys, conditions and exemptions
//	table     lookup tables, their file formats and their updates from URLs
//	jwt       JSON Web Tokens and their keys
//	expr      CEL expressions
//	cost      `cost` and `outcomes`; work settles them
//	response  `headers` and `denied`
//
// The other packages are tools on top of the language, such as inspect, billing, publish and envoyimport.
// Package dryrun sends requests through a policy in simulated time.
package policy
