//go:build e2e

package oracle

// differences are the deliberate changes since the last release. Each must correct a wrong result.
var differences = []*difference{}
