// Package engine compiles a policy file, plans the checks of a request and renders their decisions.
// Admission and the integrations use it directly. It imports no view and no tool.
//
//	bytes → yamlfile → parse*.go → compile.go → lint*.go → Policy
//	Request → pattern, request, callers → plan*.go → Plan → (a Checker) → render.go → Answer
//
// Each feature of the policy language has a package under this one that holds its parsing,
// evaluation and messages.
//
// # The facade
//
// Package policy has the released names, and documents their contracts in full. It also has the views
// and tools, such as explain, try and the pages. policy.Policy and policy.Plan are defined as [Policy]
// and [Plan]. A defined type has the same fields but not the methods, so a method added here is not
// released, and a pointer converts at no cost:
//
//	(*engine.Policy)(p).PlanMessage(r, stream, now, plan)
//
// Packages outside transport cannot import this one. They use package policy, and the views billing,
// inspect and tokens under it.
//
// # Design notes
//
//   - The field tables (policyFields, ruleFields, …) define the file format.
//     docs/policy.schema.json is tested against them.
//   - A rule's `denied` overrides the policy's headers one by one. Retry-After is kept unless it
//     is removed with ~, because a client that is not told how long to wait retries immediately.
package engine
