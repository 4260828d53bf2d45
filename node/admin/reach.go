package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/command"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
)

func (a *api) reach(r *http.Request) (any, error) {
	q, err := readReachQuery(r.URL.Query())
	if err != nil {
		return nil, err
	}
	ctx := r.Context()
	return a.state(ctx).Reach(q, func(d time.Duration) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

func readReachQuery(v url.Values) (q command.ReachQuery, err error) {
	q = command.ReachQuery{
		Kind:     v.Get("kind"),
		Change:   adminapi.ChangeRequest{Key: v.Get("key"), Policy: v.Get("policy"), Rule: v.Get("rule")},
		Counters: v.Get("counters") == "true",
		Idle:     v.Get("idle") == "true",
	}
	o := &q.Change
	if err := transport.ValidKey([]byte(o.Key)); err != nil {
		return q, err
	}
	if q.Kind == "" {
		return q, nil
	}
	if q.Kind != overrides.Override && q.Kind != overrides.Block {
		return q, fmt.Errorf("kind %.20q: want override or block", q.Kind)
	}
	o.Limits = v["limit"]
	if v.Has("keep_others") {
		o.KeepOthers = new(v.Get("keep_others") == "true")
	}
	o.OnTop, o.DespiteBlocks = v.Get("on_top") == "true", v.Get("despite_blocks") == "true"
	o.ForMS, err = strconv.ParseInt(cmp.Or(v.Get("for_ms"), "0"), 10, 64)
	if err != nil || o.ForMS < 0 || o.ForMS > adminapi.MaxFor.Milliseconds() {
		return q, fmt.Errorf("for_ms must be between 0 (no expiry) and %d (ten years)", adminapi.MaxFor.Milliseconds())
	}
	return q, checkNamesSomebody(o.Key)
}
