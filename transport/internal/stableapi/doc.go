// Package stableapi keeps the stable packages from growing or shrinking by accident. It has only
// tests.
//
// A name that a stable package exports is kept for ever. testdata/names.txt lists them all, with
// the fields and methods of their types, and a test fails if the packages differ from that list.
// To record a deliberate addition:
//
//	go test ./transport/internal/stableapi -record
//
// The list has only names. bench/e2e/compat compares types and signatures with those of each release.
// released_test.go is a program of the first release. In package transport, it would make the tests
// compile all integrations a second time.
package stableapi
