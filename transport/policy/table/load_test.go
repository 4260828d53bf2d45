package table_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

const ofCustomers = `name: api
tables: { customers: customers.csv }
attributes:
  api_key: { header: X-API-Key, secret: true }
  customer: { table: customers, by: api_key, column: customer }
  plan: { table: customers, by: api_key, column: plan }
rules:
  free: { when: { plan: free }, key: customer, limits: 10/1m }
  paid: { when: { plan: pro }, key: customer, limits: 1000/1m }
`

// randomCustomers returns the files of ofCustomers, with a random API key in each row.
func randomCustomers(rows int) []yamlfile.File {
	random := rand.New(rand.NewPCG(1, 2))
	text := bytes.NewBufferString("api_key,customer,plan\n")
	for i := range rows {
		fmt.Fprintf(text, "sk_live_%016x%016x,customer-%d,%s\n", random.Uint64(), random.Uint64(), i, []string{"free", "pro"}[i%2])
	}
	return []yamlfile.File{{Name: "api.yaml", Src: []byte(ofCustomers)}, {Name: "customers.csv", Src: text.Bytes()}}
}

// BenchmarkStart does what a starting node does with a million customers.
func BenchmarkStart(b *testing.B) {
	files := randomCustomers(1_000_000)
	b.ReportAllocs()
	for b.Loop() {
		policies, problems := policy.ParseAll(time.Now(), files)
		if problems.Err() {
			b.Fatal(problems)
		}
		policies[0].Digest()
	}
}

func TestAKeyIsFoundByItsHash(t *testing.T) {
	policies, problems := policy.ParseAll(time.Now(), randomCustomers(10_000))
	if problems.Err() {
		t.Fatal(problems)
	}
	customers := policies[0].Tables()[0]
	column, row := customers.Version().Column(0), 0
	for key := range column.Keys {
		if got, ok := column.KeyOfHash(customers.Hash.Of(key), customers.Hash, true); !ok || !bytes.Equal(got, key) {
			t.Fatalf("KeyOfHash() = %q, %v; want %q", got, ok, key)
		}
		if got, want := string(column.Cell(column.RowOf(key))), fmt.Sprint("customer-", row); got != want {
			t.Fatalf("the key %q has %q, want %q", key, got, want)
		}
		row++
	}
	if got, ok := column.KeyOfHash("sha256:0123456789abcdef", customers.Hash, true); ok || row != 10_000 {
		t.Errorf("among %d keys, KeyOfHash() of an unknown hash = %q, %v; want none among 10000", row, got, ok)
	}
}

func TestALocalCopyIsRefusedIfItsSecretsCannotBeHashed(t *testing.T) {
	fromURL := strings.Replace(ofCustomers, "customers.csv", `{ url: "https://example.com/customers" }`, 1)
	for column, isRefused := range map[string]bool{"customer": false, "api_key": true} {
		p, problems := policy.Parse("api.yaml", []byte(strings.Replace(fromURL, "column: customer", "column: "+column, 1)))
		if p == nil {
			t.Fatal(problems)
		}
		v, problems := p.Tables()[0].ReadLocalCopy("customers.csv", randomCustomers(2)[1].Src)
		if (v == nil) != isRefused || strings.Contains(fmt.Sprint(problems), "cannot be stored as hashes") != isRefused {
			t.Errorf("with the column %s as a value, ReadLocalCopy() reports %v; want a refusal: %v", column, problems, isRefused)
		}
	}
}
