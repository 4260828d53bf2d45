package table_test

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/sys/textfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const withQuotas = `name: a
client_ip: { trusted_proxies: [] }
tables: { customers: customers.csv }
attributes: { user: { header: X-User }, quota: { table: customers, by: user, column: quota } }
rules: { all: { key: [user], limits: { from: quota, at_most: 2000000/1m, else: 3/1m } } }
`

func TestSpreadsheetFilesEqualTheCleanTable(t *testing.T) {
	const clean = "user,quota\n007,5000\nann,20\n"
	want, _ := policytest.LoadTable(withQuotas, clean)
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String("user\tquota\r\n007\t5,000\r\nann\t20\r\n")
	for name, table := range map[string]string{
		"CR":                 strings.ReplaceAll(clean, "\n", "\r"),
		"UTF-16":             utf16,
		"accents":            "name;user;quota\r\nMüller;007;5.000\r\n;ann;20",
		"title":              "Customers, 2027;;\n;;\nuser;quota;\n007;5000;\nann;20;\n",
		"comment first":      "# user, quota and \"more\nuser;quota\n007;5000\n# bob;7\nann;20\n",
		"sep":                "\ufeffsep=;\nuser;quota\n007;5 000\nann;20\n",
		"comma in a heading": "name, first;user;quota\nA, B;007;5'000\nC;ann;20\n",
		"headings":           " USER , \"Quota\" \n007,\"5,000\"\n   \n,\nann,20\n",
		"numbered rows":      "#,user,quota\n1,007,5000\n2,ann,20\n",
		"name with #":        "name,user,quota\n#1 Plumbing,007,5000\n#N/A,ann,20\n",
		"formula":            "user,quota\n=\"007\",5\u00a0000\n\"=\"\"ann\"\"\",20\n",
		"line in a cell":     "user,note,quota\n007,\"a\r\n#b, \"\"c\"\"\",5000\nann\u200b,5\" disk,20\n",
		"concatenated":       clean + clean,
	} {
		t.Run(name, func(t *testing.T) {
			p, problems := policytest.LoadTable(withQuotas, table)
			if p == nil || problems != "" || p.Digest() != want.Digest() {
				t.Fatalf("%q differs from the clean table; problems: %s", table, problems)
			}
			if line := "table customers: 2 rows from customers.csv"; !strings.Contains(summary.Of(p), line) {
				t.Errorf("the summary lacks %q:\n%s", line, summary.Of(p))
			}
			pushed, _ := policytest.LoadTable(withQuotas, string(textfile.Decode([]byte(table))))
			if pushed == nil || pushed.Digest() != want.Digest() {
				t.Errorf("pushed, %q differs from the clean table", table)
			}
		})
	}
}

func TestATableInAnotherEncodingIsRefused(t *testing.T) {
	for table, want := range map[string]string{
		"user,quota\nann,7\nm\xfcller,5\n": "line 3 is not UTF-8: save the file as UTF-8",
		"u\x00s\x00e\x00r\x00":             "line 1 is not UTF-8",
		"\x00u\x00s\x00e\x00r":             "line 1 is not UTF-8",
	} {
		if p, problems := policytest.LoadTable(withQuotas, table); p != nil || !strings.Contains(problems, want) {
			t.Errorf("%q has the problems %q, want the error %q", table, problems, want)
		}
	}
}

func TestNumbersInTables(t *testing.T) {
	for _, c := range []struct{ table, limit, message string }{
		{"user;quota\na;5.000", "5000/1m", ""},
		{"user;quota\na;1.234.567,00", "1234567/1m", ""},
		{"user,quota\na,\"10,00,000\"", "1000000/1m", ""},
		{"user,quota\na,5E+03", "5000/1m", ""},
		{"user,quota\na,5.000\nb,1500.000", "5/1m", ""},
		{"user,quota\na,5.000\nb,1.500.000", "5000/1m", ""},
		{"user,quota\na,", "3/1m", ""},
		{"Title\n\nuser,quota\na,5.000", "", `error: table "customers": row 4, column quota: "5.000" is ambiguous`},
		{"user;quota\na;5,000", "", `row 2, column quota: "5,000" is ambiguous`},
		{"user,quota\na,5,000", "", "row 2: the row has 3 cells"},
		{"user,quota\na,\"5\nb,6\n", "", "row 2, column 2: the cell opens a quote"},
		{"PK\x03\x04", "", "export the sheet as CSV"},
		{"user,quota\na,Unlimited", "2000000/1m", `row 2, column quota: "Unlimited" is read as the highest limit`},
		{"user,quota\na,#DIV/0!", "3/1m", `warning: table "customers": row 2, column quota: "#DIV/0!" is not a number`},
		{"user,quota\na,5k", "3/1m", `"5k" is not a number`},
		{"user,quota\na,-1", "3/1m", `"-1" is negative`},
	} {
		t.Run(c.table, func(t *testing.T) {
			p, problems := policytest.LoadTable(withQuotas, c.table)
			policytest.WantMessage(t, problems, c.message)
			if (p == nil) != (c.limit == "") {
				t.Fatalf("loaded: %v, want %v", p != nil, c.limit != "")
			} else if p != nil {
				policytest.WantLimit(t, p, "X-User: a", c.limit)
			}
		})
	}
	computed := strings.Replace(withQuotas, "quota: { table: customers, by: user, column: quota }",
		"seats: { table: customers, by: user, column: seats }, quota: { expr: 'int(seats) * 2' }", 1)
	p, _ := policytest.LoadTable(computed, "user;seats\na;1.000\n")
	policytest.WantLimit(t, p, "X-User: a", "2000/1m")
}

func TestRowsThatMatchNobodyAreNamed(t *testing.T) {
	for row, want := range map[string]string{
		"1.23457E+11,5":         `row 3, column user: "1.23457E+11" is a number that a spreadsheet has rounded`,
		"1234567890123450000,5": "only zeros after the 15 digits",
		"\"1,001\",5":           "is formatted as a number",
		"1-Mar,5":               "is formatted as a date",
		"'007,5":                "starts with a quote",
		"corp-*,5":              "not a wildcard",
		"#REF!,5":               "is a spreadsheet error",
		"10.0.0.0/8,5":          "is a network",
		",5":                    "row 3, column user: the cell is empty",
		"#bob,5":                "row 3: the row starts with #",
		"bob":                   "row 3: the row has 1 cell",
		"Total,5":               "looks like a total",
		"192.168.100.200,5":     "",
	} {
		t.Run(row, func(t *testing.T) {
			p, problems := policytest.LoadTable(withQuotas, "user,quota\nann,7\n"+row+"\n")
			policytest.WantMessage(t, problems, want)
			if p == nil {
				t.Fatal("the table is refused, want a warning")
			}
		})
	}
	p, _ := policytest.LoadTable(withQuotas, "user,quota\nmüller,7\n")
	policytest.WantLimit(t, p, "X-User: müller", "7/1m")
	if _, problems := policytest.LoadTable(policytest.WithTable, "api_key,plan\nsk_live_*,pro\n"); problems == "" || strings.Contains(problems, "sk_live") {
		t.Errorf("a damaged secret has the problems %q, want a warning without the secret", problems)
	}
}

func TestValuesThatNoRuleNames(t *testing.T) {
	inExpression := strings.NewReplacer("{ plan: pro }", `'plan == "pro"'`, "when: { plan: { not: pro } }, ", "").Replace(policytest.WithTable)
	for _, c := range []struct{ policyText, value, want string }{
		{policytest.WithTable, "Pro", `row 2, column plan: no rule names the value "Pro"; the policy has "pro"`},
		{policytest.WithTable, "gold", `no rule names the value "gold"`},
		{policytest.WithTable, "free", ""},
		{strings.Replace(policytest.WithTable, "column: plan", "column: plan, lower: true", 1), "Pro", ""},
		{strings.ReplaceAll(policytest.WithTable, ": pro }", `: "pro*" }`), "pro-2027", ""},
		{inExpression, "PRO", `the policy has "pro"`},
		{inExpression, "#N/A", "is a spreadsheet error"},
	} {
		t.Run(c.value, func(t *testing.T) {
			_, problems := policytest.LoadTable(c.policyText, "api_key,plan\nk1,"+c.value+"\n")
			policytest.WantMessage(t, problems, c.want)
		})
	}
}

func TestTablesListSecretsInEveryForm(t *testing.T) {
	hexKey := strings.Repeat("ab", 32)
	table := fmt.Sprintf("api_key,plan\n%x,pro\nsha256:%x,pro\n%s,pro\n", sha256.Sum256([]byte("bare")), sha256.Sum256([]byte("prefixed")), hexKey)
	for _, hashKey := range []string{"", "the hash key of a cluster"} {
		p, problems := policytest.LoadTable(policytest.WithTable, table)
		policytest.WantMessage(t, problems, "")
		p.SetHashKey([]byte(hashKey))
		for key, want := range map[string]string{"bare": "5/1m", "prefixed": "5/1m", hexKey: "5/1m", "other": "2/1m"} {
			policytest.WantLimit(t, p, "X-Api-Key: "+key, want)
		}
	}
}

func TestTablesMatchTheLongestPrefix(t *testing.T) {
	const rows = ",quota\n198.51.0.0/16,16\n198.51.100.0/27,27\n198.51.100.7/32,32\n198.51.101.0/24,24\n2001:db8::/32,132\n2001:db8:0:7::/64,164\n2001:db8:0:7::/120,220\n"
	for _, by := range []string{"ip", "net"} {
		policyText := strings.NewReplacer("user: { header: X-User }", "net: { ip: 24/48 }", "user", by).Replace(withQuotas)
		p, problems := policytest.LoadTable(policyText, by+rows)
		if p == nil {
			t.Fatalf("want no errors, got %v", problems)
		}
		for address, want := range map[string]string{
			"198.51.100.7": "32/1m", "198.51.100.31": "27/1m", "198.51.100.32": "16/1m", "198.51.101.1": "24/1m", "198.52.0.1": "3/1m",
			"::ffff:198.51.100.8": "27/1m", "2001:db8:0:7::1": "220/1m", "2001:db8:0:7:1::": "164/1m", "2001:db8:9::1": "132/1m", "2001:db9::1": "3/1m",
		} {
			policytest.WantLimit(t, p, "from "+address, want)
		}
	}
}
