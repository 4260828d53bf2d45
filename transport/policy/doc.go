// Package policy parses policy files and applies them to requests. A policy is a YAML file that
// defines the rate limits of an API: how callers are identified, which limits apply, and which
// headers and responses are sent.
//
// # Parsing
//
// [Parse] compiles one file into a [Policy], and [Load] reads several. Both report all [Problems]
// in a single pass, each with its position and, where possible, a suggested fix. Constructs that
// are valid but probably unintended produce warnings. [WriteCheck] prints a summary of a valid
// policy, so that its author can confirm what it does.
//
// # Evaluating requests
//
// [Policy.Plan] matches a [Request] against the rules. It produces one check per distinct key, with
// the limits of all rules that count by that key. A [transport.Checker] decides the checks, and
// [Policy.Render] turns the decisions into a status, headers and body. In steady state Plan and
// Render do not allocate.
//
// Some rules depend on the API's response: for the request's final cost, for whether it counts, or
// to release a concurrency slot. In an integration that sees responses, [Plan.Work] records what
// the request reserved, and [Work.Settle] returns the checks that settle it.
// [Policy.WithoutAnswers] describes how these rules behave in other integrations.
//
// Rules with `per: message` count the messages of a WebSocket or a gRPC stream, which only the proxy
// sees. [Policy.Plan] leaves them out.
//
// # Dry runs
//
// [Try], [Explain] and [Keys] show how a policy handles a sample request. A [Trial] decides any
// sequence of requests in simulated time.
//
// # Scope
//
// The package makes no rate limit decisions and opens no sockets. It reads the clock only to detect
// expired overrides ([Parse]), to start a dry run and to limit the CPU time for invalid tokens. It
// does not send webhook events: a node sends them to the webhooks that [Policy.Notify] returns. Nor
// does it fetch the keys for JSON Web Tokens; see [Policy.FetchKeys].
//
// # Stability
//
// Every name that a release has exported remains, so programs that use it continue to compile. A
// name that is marked "Unstable" serves Stint's own node, integrations and commands. What it returns
// and when it must be called may change with them in any release. The mark of a type covers its
// fields and methods.
package policy
