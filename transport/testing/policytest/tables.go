package policytest

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// WithTable is a policy that takes the plan of each API key from customers.csv.
const WithTable = `name: a
client_ip: { trusted_proxies: [] }
tables: { customers: customers.csv }
attributes: { api_key: { header: X-Api-Key, secret: true }, plan: { table: customers, by: api_key, column: plan } }
key: [api_key, ip]
rules: { free: { when: { plan: { not: pro } }, limits: 2/1m }, pro: { when: { plan: pro }, limits: 5/1m } }
`

// LoadTable returns a policy with customers.csv, and its errors and warnings.
func LoadTable(src, table string) (*policy.Policy, string) {
	return LoadNamedTable(src, "customers.csv", table)
}

// LoadNamedTable is LoadTable for a file with another name.
func LoadNamedTable(src, name, table string) (*policy.Policy, string) {
	files := []yamlfile.File{{Name: "a.yaml", Src: []byte(strings.ReplaceAll(src, "customers.csv", name))}, {Name: name, Src: []byte(table)}}
	all, problems := policy.ParseAll(Day, files)
	var texts []string
	for _, p := range problems {
		if strings.HasPrefix(p.Message, "table ") {
			texts = append(texts, p.Severity.String()+": "+p.Message)
		}
	}
	if all == nil {
		return nil, strings.Join(texts, "\n")
	}
	return all[0], strings.Join(texts, "\n")
}

// WantLimit compares the limits of a request with one header, such as "X-User: ann".
func WantLimit(t *testing.T, p *policy.Policy, header, want string) {
	t.Helper()
	if got := strings.Join(LimitsOf(t, p, NewRequest(t, "GET /", header)), " "); got != want {
		t.Errorf("a request with %s has the limit %q, want %q", header, got, want)
	}
}

// WantMessage checks that a message contains want, or that both are empty.
func WantMessage(t *testing.T, got, want string) {
	t.Helper()
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("got the message %q, want %q", got, want)
	}
}
