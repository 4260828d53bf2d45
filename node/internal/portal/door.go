package portal

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/node/internal/usage/customers"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// Path is where the page is. The query has the link: ?link=…, and optionally &format=json or
// &format=csv. See csvOptions for more.
const Path = "/v1/customer"

// A Config supplies a Door with its data.
type Config struct {
	Sealer Sealer
	// LinkTime returns the time by which links expire. Default: time.Now.
	LinkTime func() time.Time
	// Revocation returns the stamp of the newest revocation of a key's links, or 0.
	Revocation func(key string) int64
	// Epoch returns the stamp since which all revocations are known, or 0 if there is none.
	// synchronized is false while a starting node may lack revocations that its peers have.
	Epoch func() (stamp int64, synchronized bool)
	// Limits returns what applies to a key now.
	Limits func(key string) Standing
	// Labels returns the names that a policy wants a customer to see.
	Labels func(policy, key string) inspect.Labels
	// Customers and Export are for billing periods. Both may be nil.
	Customers func() customers.Lookup
	Export    func(context.Context, *usagehistory.Export) (usagehistory.Result, error)
	// History queries the usage history of all nodes.
	History func(context.Context, *usagehistory.Query) usagehistory.Result
	Log     *slog.Logger
}

// A Door serves the customer pages.
type Door struct {
	Config
	renderLock chan struct{}           // holds a value while a page is rendered
	cache      map[string]*cachedUsage // by key; protected by renderLock
	stats      struct{ shown, refused, busy atomic.Uint64 }
}

// New returns a door.
func New(c Config) *Door {
	if c.LinkTime == nil {
		c.LinkTime = time.Now
	}
	return &Door{Config: c, renderLock: make(chan struct{}, 1), cache: map[string]*cachedUsage{}}
}

// Stats returns the number of responses by result.
func (d *Door) Stats() map[string]uint64 {
	return map[string]uint64{"ok": d.stats.shown.Load(), "refused": d.stats.refused.Load(), "unavailable": d.stats.busy.Load()}
}

const (
	// queueTimeout bounds the wait for renderLock, and historyTimeout the history queries.
	queueTimeout, historyTimeout = 5 * time.Second, 10 * time.Second
	// invalidLinkText is the response to every invalid link. It gives no reason, so that nobody can
	// learn which customers exist.
	invalidLinkText = "This link is invalid or has expired. Ask your API provider for a new one.\n"
	busyText        = "The server is busy. Try again in a few seconds.\n"
)

// A response is what either port sends.
type response struct {
	status      int
	contentType string
	body        []byte
	headers     [][2]string // in addition to protectiveHeaders
}

const plainText = "text/plain; charset=utf-8"

// protectiveHeaders prevent caching, framing and indexing, and keep the link out of Referer headers.
var protectiveHeaders = [][2]string{
	{"Cache-Control", "no-store"},
	{"Referrer-Policy", "no-referrer"},
	{"X-Content-Type-Options", "nosniff"},
	{"X-Frame-Options", "DENY"},
	{"X-Robots-Tag", "noindex"},
	{"Content-Security-Policy", contentPolicy},
}

// Handle serves a request on the check port.
func (d *Door) Handle(ctx *fasthttp.RequestCtx) {
	query, _ := url.ParseQuery(string(ctx.URI().QueryString())) // it skips what is malformed
	r := d.respond(ctx.IsGet() || ctx.IsHead(), query)
	for _, h := range slices.Concat(protectiveHeaders, r.headers) {
		ctx.Response.Header.Set(h[0], h[1])
	}
	ctx.SetStatusCode(r.status)
	ctx.SetContentType(r.contentType)
	ctx.SetBody(r.body)
}

// linkInQuery matches the start of a link, which may have been cut or have punctuation after it. It
// does not match a short ID or a URL, which an API may take in a parameter of this name.
var linkInQuery = regexp.MustCompile(`(^|&)link=[\w-]{8}`)

// Intercept serves a request on the proxy's port if it has a link, even a damaged one, and reports
// whether it did. All other requests belong to the API, which may use the same path.
func (d *Door) Intercept(w http.ResponseWriter, request *http.Request) bool {
	if request.URL.Path != Path {
		return false
	}
	query := request.URL.Query()
	isRead := request.Method == http.MethodGet || request.Method == http.MethodHead
	_, isOurs := open(d.Sealer, []byte(query.Get("link")))
	mayBeDamaged := isRead && linkInQuery.MatchString(request.URL.RawQuery)
	if !isOurs && !mayBeDamaged {
		return false
	}
	r := d.respond(isRead, query)
	for _, h := range slices.Concat(protectiveHeaders, r.headers) {
		w.Header().Set(h[0], h[1])
	}
	w.Header().Set("Content-Type", r.contentType)
	w.WriteHeader(r.status)
	_, _ = w.Write(r.body) // it fails only if the client is gone
	return true
}

func (d *Door) respond(isRead bool, query url.Values) response {
	now := time.Now()
	l, ok := open(d.Sealer, []byte(query.Get("link")))
	epoch, synchronized := d.Epoch()
	if ok && !synchronized {
		return d.refuseAsBusy()
	}
	outlived := l.InEpoch && (epoch == 0 || l.Revocation < epoch)
	if !ok || outlived || !d.LinkTime().Before(l.ExpiresAt) || d.Revocation(l.Key) > l.Revocation || !isRead {
		d.stats.refused.Add(1)
		return response{status: http.StatusNotFound, contentType: plainText, body: []byte(invalidLinkText)}
	}
	late := time.NewTimer(queueTimeout)
	defer late.Stop()
	select {
	case d.renderLock <- struct{}{}:
		defer func() { <-d.renderLock }()
	case <-late.C:
		return d.refuseAsBusy()
	}
	making, cancel := context.WithTimeout(context.Background(), historyTimeout)
	defer cancel()
	p := d.page(making, &l, now)
	d.stats.shown.Add(1)
	return d.render(p, query)
}

func (d *Door) render(p *Page, query url.Values) response {
	r := response{status: http.StatusOK}
	var out bytes.Buffer
	var err error
	switch query.Get("format") {
	case "json":
		r.contentType = "application/json"
		err = json.NewEncoder(&out).Encode(p)
	case "csv":
		r.contentType = "text/csv; charset=utf-8"
		options := csvOptions{byBillingPeriod: query.Get("per") == "billing", marksEncoding: query.Get("bom") == "true"}
		r.headers = [][2]string{{"Content-Disposition", `attachment; filename="` + options.fileName(p.At) + `"`}}
		err = p.writeCSV(&out, options)
	default:
		r.contentType = "text/html; charset=utf-8"
		err = p.writeHTML(&out, query.Get("link"))
	}
	if err != nil {
		d.Log.Error("cannot render customer page", "error", err, "hint", "please report this as a bug")
	}
	r.body = out.Bytes()
	return r
}

func (d *Door) refuseAsBusy() response {
	d.stats.busy.Add(1)
	return response{
		status:      http.StatusServiceUnavailable,
		contentType: plainText,
		body:        []byte(busyText),
		headers:     [][2]string{{"Retry-After", "5"}},
	}
}
