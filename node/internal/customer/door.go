package customer

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html/template"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/node/internal/history"
)

// Path is where the page is. The query has the link: ?link=…, and &format=json for a program.
const Path = "/v1/customer"

// A Config says what a door shows.
type Config struct {
	Sealer Sealer
	// Revocation returns the stamp of the newest revocation of a key's links. 0: there was none.
	Revocation func(key string) int64
	// Epoch returns the stamp since which all revocations are known, or 0 if there is none. synchronized
	// is false while a starting node may lack revocations that its peers have.
	Epoch func() (stamp int64, synchronized bool)
	// Limits returns how the limits of a key stand now, and whether it is blocked.
	Limits func(key string) (limits []Limit, blocked bool)
	// History asks all nodes.
	History func(context.Context, *history.Query) history.Result
	Log     *slog.Logger
}

// A Door answers customers.
type Door struct {
	Config
	turn  chan struct{}    // has an entry while a page is made
	pasts map[string]*past // by key; only the request that has the turn uses it
	stats struct{ shown, refused, busy atomic.Uint64 }
}

// New returns a door.
func New(c Config) *Door {
	return &Door{Config: c, turn: make(chan struct{}, 1), pasts: map[string]*past{}}
}

// Stats returns how many requests were answered in which way.
func (d *Door) Stats() map[string]uint64 {
	return map[string]uint64{"ok": d.stats.shown.Load(), "refused": d.stats.refused.Load(), "unavailable": d.stats.busy.Load()}
}

const (
	// waitMost is how long a request waits for those of others, and makeMost how long the nodes may take for their history.
	waitMost, makeMost = 5 * time.Second, 10 * time.Second
	// noPage is the answer to each link that is not good. It does not say why, so nobody learns which customers there are.
	noPage  = "This link is invalid or has expired. Ask your API provider for a new one.\n"
	tooBusy = "The server is busy. Try again in a few seconds.\n"
)

// Handle answers a request.
func (d *Door) Handle(ctx *fasthttp.RequestCtx) {
	protect(&ctx.Response.Header)
	now := time.Now()
	l, ok := open(d.Sealer, ctx.QueryArgs().Peek("link"))
	epoch, synchronized := d.Epoch()
	if ok && !synchronized {
		d.refuseAsBusy(ctx)
		return
	}
	outlived := l.InEpoch && (epoch == 0 || l.Revocation < epoch)
	if !ok || outlived || !now.Before(l.Ends) || d.Revocation(l.Key) > l.Revocation || !ctx.IsGet() && !ctx.IsHead() {
		d.stats.refused.Add(1)
		answer(ctx, fasthttp.StatusNotFound, "text/plain; charset=utf-8", noPage)
		return
	}
	late := time.NewTimer(waitMost)
	defer late.Stop()
	select {
	case d.turn <- struct{}{}:
		defer func() { <-d.turn }()
	case <-late.C:
		d.refuseAsBusy(ctx)
		return
	}
	making, cancel := context.WithTimeout(context.Background(), makeMost)
	defer cancel()
	p := d.page(making, &l, now)
	d.stats.shown.Add(1)
	var out bytes.Buffer
	if string(ctx.QueryArgs().Peek("format")) == "json" {
		_ = json.NewEncoder(&out).Encode(p)
		answer(ctx, fasthttp.StatusOK, "application/json", out.String())
		return
	}
	if err := page.Execute(&out, p); err != nil {
		d.Log.Error("cannot render customer page", "error", err, "hint", "please report this as a bug")
	}
	answer(ctx, fasthttp.StatusOK, "text/html; charset=utf-8", out.String())
}

func (d *Door) refuseAsBusy(ctx *fasthttp.RequestCtx) {
	d.stats.busy.Add(1)
	ctx.Response.Header.Set(fasthttp.HeaderRetryAfter, "5")
	answer(ctx, fasthttp.StatusServiceUnavailable, "text/plain; charset=utf-8", tooBusy)
}

func answer(ctx *fasthttp.RequestCtx, status int, kind, body string) {
	ctx.SetStatusCode(status)
	ctx.SetContentType(kind)
	ctx.SetBodyString(body)
}

//go:embed page.html
var pageHTML string

var page = template.Must(template.New("").Funcs(template.FuncMap{
	"words":  strings.NewReplacer("-", " ", "_", " ").Replace,
	"number": number,
	"wait":   func(ms int64) string { return (time.Duration(ms) * time.Millisecond).Round(time.Second).String() },
	"bars":   bars,
	"sum": func(uses []Use) (all Use) {
		for _, u := range uses {
			all.Allowed, all.Denied, all.Hits = all.Allowed+u.Allowed, all.Denied+u.Denied, all.Hits+u.Hits
		}
		return all
	},
}).Parse(pageHTML))

// contentPolicy lets the page use its own style, and nothing else. It has no script.
var contentPolicy = func() string {
	_, rest, _ := strings.Cut(pageHTML, "<style>")
	style, _, _ := strings.Cut(rest, "</style>")
	sum := sha256.Sum256([]byte(style))
	return "default-src 'none'; style-src 'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'; form-action 'none'; frame-ancestors 'none'; base-uri 'none'"
}()

// protect says that an answer is for one person, and that no other page may show it.
func protect(h *fasthttp.ResponseHeader) {
	for _, x := range [][2]string{
		{"Cache-Control", "no-store"}, {"Referrer-Policy", "no-referrer"}, {"X-Content-Type-Options", "nosniff"}, {"X-Frame-Options", "DENY"}, {"X-Robots-Tag", "noindex"},
		{"Content-Security-Policy", contentPolicy},
	} {
		h.Set(x[0], x[1])
	}
}

// number writes a number with a space between thousands, which people of all countries read.
func number(n any) string {
	text := fmt.Sprint(n)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "\u202f" + text[i:]
	}
	return text
}

// A Bar is one of a chart, in percent of the highest one.
type Bar struct {
	Use
	X               int
	Allowed, Denied float64 // heights
}

func bars(uses []Use) (list []Bar) {
	highest := int64(1)
	for _, u := range uses {
		highest = max(highest, u.Requests())
	}
	for i, u := range uses {
		list = append(list, Bar{u, i * 10, float64(u.Allowed) * 100 / float64(highest), float64(u.Denied) * 100 / float64(highest)})
	}
	return list
}
