// Package laws tests what users take for granted without reading anything.
//
// The reference model shows that Stint does what its manual says, but not that the manual says something sensible. A
// law compares two runs, or two views of one run, so it needs no model. Each is a seeded property test on whole nodes,
// through the admin API and real checks. A new key, command or view joins the generators in the same change.
//
// The comment at each law has its exceptions.
//
//   - Tightening never loosens (tightening_test.go).
//   - A change touches only what it names (naming_test.go).
//   - A change stays made (permanence_test.go).
//   - The past does not decide (past_test.go).
//   - One caller has one counter and one row (caller_test.go).
//   - Nobody spends what is another's (spending_test.go).
//   - A bill has each served request once, at its own price (bill_test.go).
//   - A command that succeeds has done it (success_test.go).
//   - A planned stop changes nothing (stop_law_test.go in package ledger, because its requests overlap).
package laws
