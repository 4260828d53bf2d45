package policy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"reflect"
	"strings"
	"testing"
)

// go doc does not list the fields of a type that is defined as one of another package.
func TestFieldsFromTheEngineAreDocumented(t *testing.T) {
	for file, defined := range map[string]reflect.Type{"facade_policy.go": reflect.TypeFor[Policy](), "facade_plan.go": reflect.TypeFor[Plan]()} {
		source, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		var comment string
		for _, declaration := range source.Decls {
			if d, ok := declaration.(*ast.GenDecl); ok && d.Tok == token.TYPE && d.Specs[0].(*ast.TypeSpec).Name.Name == defined.Name() {
				comment = d.Doc.Text()
			}
		}
		for _, field := range reflect.VisibleFields(defined) {
			if field.IsExported() && !strings.Contains(comment, "\n\t"+field.Name+" ") {
				t.Errorf("the comment of %s in %s does not list the field %s", defined.Name(), file, field.Name)
			}
		}
	}
}
