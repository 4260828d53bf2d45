package callers

import (
	"net/netip"
	"net/url"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file parses the entries of `tables` that name a URL.

const (
	defaultRefresh = 30 * time.Second
	minRefresh     = time.Second
	maxRefresh     = 24 * time.Hour

	urlExample = `{ url: "https://app.example.com/customers.csv" }`
)

// originFields defines an entry of `tables` that is a map.
var originFields = []yamlfile.Field[*Reader, *table.Origin]{
	yamlfile.TextKey("url", func(d *Reader, o *table.Origin, val *yaml.Node, s string) {
		o.URL = s
		if !d.checkJWTText(val, "url") {
			return
		}
		u, err := url.Parse(s)
		if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" {
			d.Errorf(val, urlExample, "url must be an http or https URL")
			return
		}
		if ip, _ := netip.ParseAddr(u.Hostname()); u.Scheme == "http" && u.Hostname() != "localhost" && !ip.IsLoopback() {
			d.At(yamlfile.Warning, val, "use https", "the table is fetched without TLS: whoever sees that traffic can read and change it")
		}
	}).Takes(schema.Matching(`^[Hh][Tt][Tt][Pp][Ss]?://`)).Required().
		Doc("Where nodes fetch the table."),
	yamlfile.TextKey("refresh", func(d *Reader, o *table.Origin, val *yaml.Node, s string) {
		var err error
		o.Refresh, err = time.ParseDuration(s)
		if err != nil || o.Refresh < minRefresh || o.Refresh > maxRefresh {
			d.Errorf(val, "refresh: 30s", "refresh %s must be a duration from 1s to 24h", yamlfile.Quote(s))
		}
	}).
		Doc("How often they fetch it, from 1s to 24h. Default: 30s."),
	yamlfile.TextKey("token_file", func(d *Reader, o *table.Origin, val *yaml.Node, s string) {
		o.TokenFile = s
		d.checkJWTText(val, "token_file")
	}).
		Doc("A file on each node, whose first line is sent as a bearer token."),
	yamlfile.TextKey("local_copy", func(d *Reader, o *table.Origin, val *yaml.Node, s string) {
		o.LocalCopy = s
		d.checkJWTText(val, "local_copy")
	}).
		Doc("A file with rows for `stint policy check`, `try` and `test`. Nodes never read it."),
	yamlfile.FlagKey[*Reader]("paginated", func(o *table.Origin) *bool { return &o.MayHavePages }).
		Doc("false declares that one response has all rows, which ends the warning that rows may be missing."),
}

func (d *Reader) tableOrigin(n *yaml.Node) *table.Origin {
	o := &table.Origin{Refresh: defaultRefresh, MayHavePages: true}
	if seen := yamlfile.Fields(d, n, "a table", originFields, o); seen["url"] == nil {
		d.Errorf(n, urlExample, "url is missing")
	}
	return o
}
