package admin

import (
	"context"
	"fmt"
	"net/http"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
	"github.com/stint-limiter/stint/transport"
)

func (a *api) explain(r *http.Request) (any, error) {
	q := r.URL.Query()
	if err := transport.ValidKey([]byte(q.Get("key"))); err != nil {
		return nil, fmt.Errorf("%w; use /v1/explain?key=KEY and URL-encode the key", err)
	}
	ctx, cancel := context.WithTimeout(r.Context(), quickTimeout)
	defer cancel()
	state := a.state(ctx)
	state.Pauses = func(keys []string) []transport.Decision { return a.sendPauses(keys, 0, quickTimeout) }
	state.Denials = func(of []overrides.Record) *denials.Report { return a.Denials(r.Context(), of) } // it has its own timeout
	state.HasUsage = a.state(r.Context()).HasUsage                                                    // it decides which caller a value means, so it must not give up early
	withUsage := q.Get("usage") != "false"
	if !withUsage {
		state.Usage = func([]overrides.Record) (none adminapi.Usage) { return none }
		state.Denials = func([]overrides.Record) *denials.Report { return nil }
	}
	response, err := state.Explain(q.Get("key"), q["limit"], q.Get("direct") == "true")
	if err == nil && withUsage {
		response.CutBack = a.cutBackUnder(r.Context(), &response.Explanation)
	}
	return response, err
}
