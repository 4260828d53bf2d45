//go:build e2e

package oracle

import (
	"fmt"
	"net/url"
	"strings"
	"time"
)

// This file has the changes to a scenario that the lists of differences use.

// useCSV replaces a table with one that means the same, and is CSV with named columns.
func (s *scenario) useCSV(table string) {
	tables, _ := s.policy["tables"].(object)
	text, isOther := s.asCSV[table]
	if tables[table] == nil || !isOther {
		return
	}
	delete(s.files, tables[table].(string))
	tables[table], s.files[table+".csv"] = table+".csv", text
	if table == "partners" {
		s.attributes()["partner"].(object)["column"] = "partner"
	}
}

// splitDates gives each use of the table's dates a column of its own, in the one form that all
// releases read for that use.
func (s *scenario) splitDates() {
	if started, _ := s.attributes()["started"].(object); started["table"] == nil {
		return
	}
	s.useCSV("customers")
	text := "customer,plan,quota,started,day\n"
	for _, c := range customers {
		text += fmt.Sprintf("%s,%s,%d,%s,%d\n", c.name, c.plan, c.quota, c.started.Format(time.RFC3339), c.started.Day())
	}
	s.files["customers.csv"] = text
	if monthly, _ := s.rules()["monthly"].(object); monthly["renews_on"] != nil {
		monthly["renews_on"] = "day"
		s.attributes()["day"] = object{"table": "customers", "by": "customer", "column": "day"}
		if !strings.Contains(toJSON(s.rules()), "started") {
			delete(s.attributes(), "started")
		}
		for _, r := range s.requests() {
			if value, isSent := r.attributes["started"]; isSent {
				r.attributes["day"] = value
			}
		}
	}
}

// trustsClient reports whether the policy takes the test, which connects from 127.0.0.1, for a trusted proxy.
func (s *scenario) trustsClient() bool {
	clientIP, _ := s.policy["client_ip"].(object)
	proxies := toJSON(clientIP["trusted_proxies"])
	return proxies == `["private"]` || proxies == `["127.0.0.1"]` || proxies == "1"
}

// unsend removes an attribute from wherever the client has put it.
func (r *request) unsend(attribute string) {
	delete(r.headers, headerOf[attribute])
	if attribute != "customer" {
		return
	}
	for _, credential := range []string{"X-Api-Key", "Authorization", "Cookie"} {
		delete(r.headers, credential)
	}
	path, text, _ := strings.Cut(r.target, "?")
	query, _ := url.ParseQuery(text)
	query.Del("customer")
	r.target = strings.TrimSuffix(path+"?"+query.Encode(), "?")
}

// eachWithNames calls f for each request, with the names that the callback has returned up to and including it.
func (s *scenario) eachWithNames(f func(r *request, named map[string]bool)) {
	named := map[string]bool{}
	for _, r := range s.requests() {
		for name := range r.session {
			named[name] = true
		}
		f(r, named)
	}
}
