// Package conformance tests the policy language as a whole. It has only tests.
//
// Package scenario generates a policy and a sequence of steps from a seed. Package model predicts
// what the manual promises for each step. The tests run the steps in simulated time, on complete
// nodes in an in-memory network, and compare every response with the model's:
//
//   - Each request takes one of seven integrations at one of the nodes. All share the same counters.
//   - Some calls of the check API and of /v1/begin have automatic IDs, and are sent twice.
//   - Three clusters receive the steps in lockstep: one node, three nodes, and a twin. The twin's
//     policy has no shadow rules, and it never sees the denied requests.
//   - After the last step, the usage report of each rule must have the model's requests and hits.
//   - The same steps run through `policy try`, `policy explain`, `policy test` and `policy replay`.
//
// Every third scenario has a focus, such as a rollback or a queue, that chance would rarely produce.
//
// A failure prints the smallest policy and steps that still fail, and stores them under
// testdata/scenarios. Every run replays the files there. To run more scenarios, or the one of a seed:
//
//	make conformance
//	go test ./node/internal/conformance -seed 1234 -policies 1
//
// A new policy feature needs a field in model.Policy, its meaning in the model, and a choice in the
// generator. TestGeneratorCoversSchema fails until the generator produces it.
package conformance
