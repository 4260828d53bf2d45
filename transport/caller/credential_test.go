package caller

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

func TestTheClientsKnowTheSameCredentials(t *testing.T) {
	var cases struct {
		Headers string `json:"credential_headers"`
	}
	text, err := os.ReadFile("../client/testdata/callers.json")
	if err != nil || json.Unmarshal(text, &cases) != nil {
		t.Fatalf("cannot read the cases: %v", err)
	}
	if got := strings.ToLower(strings.Join(CredentialHeaders, " ")); got != cases.Headers {
		t.Errorf("the headers are %s, but the other clients are tested with %s", got, cases.Headers)
	}
}

func TestIsNamedAsCredential(t *testing.T) {
	for want, names := range map[bool]string{
		true: "api_key token X-Token xi-api-key X-Acme-Api-Key X-Acme-APIKey acmeApiKey license_key auth.token reset_token client_secret",
		false: "key X-Key max_tokens tokens sort_key Idempotency-Key idempotency_token page_token nextToken api_key_id token_type " +
			"has_api_key monkey partition_key public_key user X 42",
	} {
		for name := range strings.FieldsSeq(names) {
			if got := IsNamedAsCredential(name); got != want {
				t.Errorf("IsNamedAsCredential(%q) = %t, want %t", name, got, want)
			}
		}
	}
}
