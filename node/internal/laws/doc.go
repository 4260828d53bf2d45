// Package laws tests what users take for granted without reading anything.
//
// The reference model shows that Stint does what its manual says, but not that the manual says something sensible. A
// law compares two runs, or two views of one run, so it needs no model. Each is a seeded property test on whole nodes,
// through the admin API and real checks. A new key, command or view joins the generators in the same change.
//
// The past does not decide (past_test.go). The same files, flags and active pushes give the same limits, whatever was
// pushed, undone or renamed before. A removal counts as an active push while it hides a file.
//
// It has one exception, on a node without files and flags: the default is the first push, and stays so as long as any
// push of its time is active. Otherwise one team's traffic would get another's limits. --default-policy ends that.
package laws
