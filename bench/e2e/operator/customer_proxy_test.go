//go:build e2e

package operator

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

const billingDayPolicy = `name: maps
client_ip: { trusted_proxies: [] }
tables: { accounts: accounts.csv }
attributes:
  api_key:  { header: X-Api-Key, secret: true }
  customer: { table: accounts, by: api_key, column: customer }
  company:  { table: accounts, by: api_key, column: company }
  day:      { table: accounts, by: api_key, column: day }
rules:
  calls: { key: [customer], limits: 2/month fixed_window, renews_on: day }
headers: { X-Reset: "${reset_unix}" }
customer_page: { provider: Acme Maps, customer: company, rules: { calls: { title: API calls } } }
`

// The proxy's responses and the customer page on the proxy's own port name the same billing day.
func TestCustomerPageAtTheProxy(t *testing.T) {
	t.Parallel()
	renewal := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, 10)
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "the API") }))
	defer api.Close()
	policy := kit.TempFile(t, "maps.yaml", billingDayPolicy)
	kit.WriteFile(t, filepath.Join(filepath.Dir(policy), "accounts.csv"), "api_key,customer,company,day\nk1,globex,Globex Inc.,"+renewal.Format(time.DateOnly)+"\n")
	const public = "https://api.example.com"
	address, node := kit.StartProxy(t, api.URL, "--policy", policy, "--customer-pages", public,
		"--secret-file", kit.TempFile(t, "secret", "a secret of the whole cluster"))
	out, code := kit.Stint(t, "customer", "link", "customer=globex", "--for=1h", "--admin="+node.Admin())
	link, _, _ := strings.Cut(out, "\n")
	if code != kit.ExitOK {
		t.Fatalf("stint customer link exited with %d: %s", code, out)
	}
	expectPage := func(wants ...string) {
		t.Helper()
		_, page := kit.Fetch(t, http.DefaultClient, "http://"+address+strings.TrimPrefix(link, public))
		for _, want := range append(wants, "Usage for Globex Inc.", "Acme Maps", "API calls", "Resets on "+renewal.Format("Jan 2, 2006, 15:04")) {
			if !strings.Contains(page, want) {
				t.Errorf("the page lacks %q:\n%s", want, page)
			}
		}
	}
	expectPage("<b>0</b> of 2 per month")
	for i, status := range []int{200, 200, 429} {
		request, _ := http.NewRequest(http.MethodGet, "http://"+address+"/v1/customer?link=7", nil)
		request.Header.Set("X-Api-Key", "k1")
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if reset := response.Header.Get("X-Reset"); response.StatusCode != status || reset != fmt.Sprint(renewal.Unix()) {
			t.Errorf("request %d: status %d and reset %s, want %d and %d", i+1, response.StatusCode, reset, status, renewal.Unix())
		}
	}
	expectPage("<b>2</b> of 2 per month")
}
