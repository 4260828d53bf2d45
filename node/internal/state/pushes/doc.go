// Package pushes has the policies that operators push, and their history.
//
// A command is a [Step]. It makes a [Version] of each policy that it changes, and moves that policy's head to it:
//
//	head of shop ──▶ version: push 7 ──▶ files, by their content
//	                    │ Parent
//	                    ▼
//	                 version: push 5 ──▶ files
//
// Heads, versions and files are records of their own (records.go). Versions and files never change, and of two heads
// the later one wins. So two teams write different records, a version that loses a race is still stored, and members
// converge in any order. A rollback is a new version with the content of an earlier one. A rename is one step that
// pushes a policy and removes another.
//
//	Log.Snapshot ──▶ NewDraft ── Push, Remove, UseOwnFiles, RollBack ──▶ Draft.Complete ──▶ Log.Commit
//
// Which policies apply at a node follows from its settings and the present [Heads] alone (selection.go).
//
// Releases up to 0.12.0 keep all policies in one record. combined.go reads it as versions and heads, and nothing writes it.
package pushes
