package manual

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// MetricsPackage is the directory that declares the metrics, relative to Root.
const MetricsPackage = "node/internal/metrics"

// A Metric describes one metric of /metrics.
type Metric struct {
	Name, Help string
	Labels     []string
}

// Metrics returns the metrics that a node exports. It reads the
// source, because a running node omits the metrics of features that it does not use.
func Metrics(t testing.TB) []Metric {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(Root(t), MetricsPackage, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for _, path := range paths {
		name := MetricsPackage + "/" + filepath.Base(path)
		files[name] = Page(t, name)
	}
	return MetricsIn(t, files)
}

// MetricsIn is Metrics for the files of any version of [MetricsPackage], by their paths.
func MetricsIn(t testing.TB, files map[string]string) []Metric {
	t.Helper()
	var all []Metric
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, files[path], parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			call, ok := node.(*ast.CallExpr)
			if !ok {
				continue
			}
			if method, ok := call.Fun.(*ast.SelectorExpr); ok && method.Sel.Name == "metric" {
				all = append(all, metricOf(t, call))
			}
		}
	}
	if len(all) == 0 {
		t.Fatalf("%d files declare no metric: is MetricsPackage out of date?", len(files))
	}
	return all
}

// metricOf reads a call of the form metric(name, help, type, labels...).
func metricOf(t testing.TB, call *ast.CallExpr) Metric {
	t.Helper()
	var texts []string
	for _, arg := range slices.Delete(slices.Clone(call.Args), 2, 3) {
		texts = append(texts, stringOf(t, arg))
	}
	return Metric{Name: "stint_" + texts[0], Help: texts[1], Labels: texts[2:]}
}

// stringOf returns the value of a string literal, or of a concatenation of them.
func stringOf(t testing.TB, expr ast.Expr) string {
	t.Helper()
	if sum, ok := expr.(*ast.BinaryExpr); ok {
		return stringOf(t, sum.X) + stringOf(t, sum.Y)
	}
	text, err := strconv.Unquote(expr.(*ast.BasicLit).Value)
	if err != nil {
		t.Fatal(err)
	}
	return text
}
