//go:build long

package expr

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	_ "cel.dev/expr/conformance/proto2" // the test files mention these messages
	_ "cel.dev/expr/conformance/proto3"
	conformance "cel.dev/expr/conformance/test"
	"google.golang.org/protobuf/encoding/prototext"
)

// suitesModule has the files of the suites. The version in go.mod has left them to another repository.
const suitesModule = "cel.dev/expr@v0.25.3"

// suites are cel-spec's files for the core language and for the extensions that policies have.
var suites = []string{"basic", "comparisons", "conversions", "fields", "fp_math", "integer_math", "lists", "logic", "macros",
	"math_ext", "network_ext", "optionals", "parse", "plumbing", "string", "string_ext", "timestamps"}

var usesProtobuf = regexp.MustCompile(`TestAllTypes|google\.protobuf|cel\.expr\.`)

// The results of cel-spec's simple tests are those that the manual states. Run it with -v to see
// each difference.
func TestConformance(t *testing.T) {
	out, err := exec.Command("go", "mod", "download", "-json", suitesModule).Output()
	if err != nil {
		t.Fatalf("go mod download %s: %v: %s", suitesModule, err, out)
	}
	var module struct{ Dir string }
	if err := json.Unmarshal(out, &module); err != nil {
		t.Fatal(err)
	}
	counts := map[string]int{}
	for _, suite := range suites {
		src, err := os.ReadFile(filepath.Join(module.Dir, "tests/simple/testdata", suite+".textproto"))
		if err != nil {
			t.Fatal(err)
		}
		var file conformance.SimpleTestFile
		if err := prototext.Unmarshal(src, &file); err != nil {
			t.Fatalf("%s: %v", suite, err)
		}
		for _, section := range file.Section {
			for _, test := range section.Test {
				verdict, detail := judge(test)
				counts[verdict]++
				if detail != "" {
					t.Logf("%s: %s/%s: %s: %s", verdict, suite, test.Name, test.Expr, detail)
				}
			}
		}
	}
	page, err := os.ReadFile("../../../docs/internals/tests.md")
	if err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprintf("%d agree, %d differ and %d are refused", counts["agrees"], counts["differs"], counts["refused"])
	if !strings.Contains(string(page), want) {
		t.Errorf("docs/internals/tests.md does not say %q; all counts: %v", want, counts)
	}
}

func judge(test *conformance.SimpleTest) (verdict, detail string) {
	if len(test.Bindings) > 0 || test.Container != "" || test.CheckOnly || usesProtobuf.MatchString(test.Expr) {
		return "not applicable", ""
	}
	wantsError := test.GetEvalError() != nil || test.GetAnyEvalErrors() != nil
	e, fault := new(Language).Compile(test.Expr, anyValue, nil)
	if fault != nil && wantsError {
		return "agrees", ""
	}
	if fault != nil {
		return "refused", fault.Msg
	}
	got, _, err := e.program.Eval(&activation{})
	if wantsError && err != nil {
		return "agrees", ""
	}
	if wantsError || err != nil {
		return "differs", fmt.Sprintf("got %v, error %v; error expected: %v", got, err, wantsError)
	}
	var want ref.Val = types.True
	if v := test.GetValue(); v != nil {
		env, _ := standard()
		want, err = cel.ProtoAsValue(env.CELTypeAdapter(), v)
		if err != nil {
			return "differs", err.Error()
		}
	}
	bothNaN := fmt.Sprint(got) == "NaN" && fmt.Sprint(want) == "NaN"
	if got.Type().TypeName() == want.Type().TypeName() && (bothNaN || got.Equal(want) == types.True) {
		return "agrees", ""
	}
	return "differs", fmt.Sprintf("got %v, want %v", got, want)
}
