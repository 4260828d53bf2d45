package policy_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/dryrun"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const byCertificate = `
name: api
client_ip: { trusted_proxies: [] }
attributes:
  service: { certificate: spiffe_id }
key: [service, ip]
exempt: [{ service: "spiffe://shop.example/admin" }]
rules:
  all: { limits: 2/1m }
`

// A certificate is verified, so it needs no trusted proxy and draws no warning about spoofing.
func TestCertificateIsTrustedAtTheEdge(t *testing.T) {
	policies, problems := ParseAll(time.Now(), []yamlfile.File{{Name: "api.yaml", Src: []byte(byCertificate)}})
	if len(problems) > 0 {
		t.Fatalf("problems = %v, want none", problems)
	}
	for id, want := range map[string]string{
		"spiffe://shop.example/billing": `service="spiffe://shop.example/billing": all 2/1m`,
		"spiffe://shop.example/admin":   "",
		"":                              "ip=192.0.2.1: all 2/1m",
	} {
		r := policytest.NewRequest(t, "GET /?spiffe_id=spiffe://shop.example/admin")
		r.Edge, r.Certificate = true, &request.CertificateFields{SPIFFEID: id}
		policytest.WantPlan(t, policies[0], r, want)
	}
}

func TestUnknownCertificateField(t *testing.T) {
	src := strings.Replace(byCertificate, "spiffe_id", "spiffe-id", 1)
	policies, problems := ParseAll(time.Now(), []yamlfile.File{{Name: "api.yaml", Src: []byte(src)}})
	if policies != nil || problems[0].Message != `certificate: unknown field "spiffe-id"` || !strings.Contains(problems[0].Hint, "spiffe_id") {
		t.Errorf("problems = %v, want the unknown field and a suggestion", problems)
	}
}

func TestCertificateInTestFile(t *testing.T) {
	p := policytest.Parse(t, byCertificate)
	tests, problems := dryrun.ParseTests(p, yamlfile.File{Name: "api.test.yaml", Src: []byte(`
tests:
  each service has its own limit:
    - { request: /, certificate: { spiffe_id: "spiffe://a/1" }, times: 3, expect: { allowed: 2 } }
    - { request: /, certificate: { spiffe_id: "spiffe://a/2" }, times: 3, expect: { allowed: 2 } }
`)})
	if tests == nil {
		t.Fatal(problems)
	}
	var out bytes.Buffer
	if failed, err := tests.Run(&out); failed > 0 || err != nil {
		t.Errorf("Run() = %d, %v; want no failure:\n%s", failed, err, &out)
	}
	for value, want := range map[string]string{"{ cn: a }": "unknown field", "a.pem": "no certificate found", "[a]": "must be a map"} {
		src := "tests: { a: [{ request: /, certificate: " + value + ", expect: { status: 200 } }] }"
		if tests, problems := dryrun.ParseTests(p, yamlfile.File{Name: "t.yaml", Src: []byte(src)}); tests != nil || !strings.Contains(problems[0].Message, want) {
			t.Errorf("certificate: %s: problems = %v, want %q", value, problems, want)
		}
	}
}
