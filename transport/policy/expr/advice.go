package expr

import (
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"

	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file decides where an expression sees a secret, and finds valid expressions that probably do
// not mean what their author expects.

// hashPrefix starts the hash of a secret.
const hashPrefix = "sha256:"

// onlyTests reports whether a call examines its operands without passing them on, and does not
// expect hashes.
func (w *walker) onlyTests(e ast.Expr) bool {
	expectsHash := contains(e, func(part ast.Expr) bool {
		text, _ := stringLiteral(part)
		return strings.HasPrefix(text, hashPrefix)
	})
	if expectsHash {
		return false
	}
	args := operandsOf(e)
	switch functionOf(e) {
	case operators.Equals, operators.NotEquals, operators.In:
		return slices.ContainsFunc(args, isConstant) // a table's column may hold hashes
	case operators.Index, operators.OptIndex:
		return isConstant(args[0])
	case overloads.StartsWith, overloads.EndsWith, overloads.Contains, overloads.Matches, overloads.Size:
		return true
	}
	return false
}

func (w *walker) adviseOn(e ast.Expr) {
	name, args := functionOf(e), operandsOf(e)
	if len(args) == 0 {
		return
	}
	in, _ := w.input(args[0])
	attribute := in.Var
	if in.Var == "attr" {
		attribute = in.Name
	}
	if e.AsCall().IsMemberFunction() && w.isSecret(attribute) && !w.testing && !w.onlyTests(e) {
		w.advise(args[0], attribute+" is secret, so "+name+" is applied to its hash",
			`test the secret instead, as in `+in.Text()+`.startsWith("sk_test_") ? "test" : "live"`)
	}
	roundsUp := name == "math.ceil" || name == "math.round"
	if roundsUp && functionOf(args[0]) == operators.Divide && w.typeOf(operandsOf(args[0])[1]).IsExactType(types.IntType) {
		w.advise(args[0], "dividing two integers discards the fraction before "+name+" sees it",
			"divide by a double, such as 100.0")
	}
}

func (w *walker) advise(e ast.Expr, msg, hint string) {
	if slices.ContainsFunc(w.advice, func(f yamlfile.Fault) bool { return f.Msg == msg }) {
		return
	}
	f := w.faultAt(e, msg, hint)
	f.Severity = yamlfile.Warning
	w.advice = append(w.advice, *f)
}
