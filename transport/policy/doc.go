// Package policy parses policy files and applies them to requests. A policy is a YAML file that
// defines the rate limits of an API: how callers are identified, which limits apply, and which
// headers and responses are sent.
//
// # Parsing
//
// [Parse] compiles one file into a [Policy], and [Load] reads several. Both report all problems
// in a single pass, each with its position and, where possible, a suggested fix. Constructs that
// are valid but probably unintended produce warnings. Every function that parses a policy runs package lint.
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
// # From a file to a response
//
// The files of this package are named after these steps:
//
//	load*.go    reads policy files with their tables, within a memory limit
//	parse*.go   fills in the policy and its rules, and reports errors
//	compile.go  derives what every request needs, such as indexes and merged limits
//	            (package lint then adds warnings and notes)
//	plan*.go    matches a request against the rules, and builds its checks
//	            (a Checker then decides them)
//	render.go   turns the decisions into a response
//
// Begin with parser.read in parse.go, and then [Policy.Plan] in plan.go. The tables of fields (policyFields in parse.go,
// ruleFields in parse_rules.go, …) define the file format, and `make reference` writes docs/policy.schema.json from them.
//
// A file with the name of a setting, such as fair.go, delay.go or descriptor.go, has all steps for that setting.
// view*.go and resolve.go plan for a caller instead of a request. digest*.go tell whether two policies mean the same.
//
// # Packages
//
// This package builds on the larger features. Each has its own parsing, evaluation and messages:
//
//	yamlfile  YAML with positions, tables of fields, and the problems of a file
//	schema    what a table of fields tells editors
//	pattern   `match`
//	request   the sources of attributes: headers, cookies, the query, the body and the address
//	callers   attributes, keys, conditions and exemptions
//	table     lookup tables, their file formats and their updates from URLs
//	jwt       JSON Web Tokens and their keys
//	expr      CEL expressions
//	cost      `cost` and `outcomes`; work settles them
//	response  `headers` and `denied`
//
// Package spec has the parsed rules as data. Two packages read only that, and this package calls them:
//
//	lint   finds what is valid, but probably a mistake
//	watch  counts what the rules do to traffic, for `stint rules`
//
// The others are tools that take a [Policy]:
//
//	summary       the table that `stint policy check` prints
//	publish       the page for the users of an API
//	closedroutes  what middleware in other languages denies while no node responds
//	inspect       what a policy needs of its deployment, and how two versions differ
//
// billing, accesslog and envoyimport are further tools. Package dryrun sends requests through a policy in simulated time.
package policy
