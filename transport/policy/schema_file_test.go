package policy

import (
	"bytes"
	"os"
	"testing"

	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// With STINT_REFERENCE=write, this test writes the file (make reference).
func TestTheSchemaFileIsCurrent(t *testing.T) {
	const file = "../../docs/policy.schema.json"
	want, err := schema.Document{
		Title:   "Stint policy",
		Comment: "Made by `make reference` from the tables of fields in transport/policy. Do not edit.",
		Root: yamlfile.Object(policyFields).Doc(
			"The rate limits of an API: how callers are identified, which limits apply, and the response headers and denials. `stint " +
				"policy check FILE` validates more than this schema can."),
	}.JSON()
	if err != nil {
		t.Fatal(err)
	}
	if os.Getenv("STINT_REFERENCE") == "write" {
		if err := os.WriteFile(file, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); !bytes.Equal(got, want) {
		t.Errorf("%s is out of date (error: %v); run make reference", file, err)
	}
}
