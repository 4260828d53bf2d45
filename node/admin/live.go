package admin

import (
	"net/http"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
)

func (a *api) live(r *http.Request) (any, error) {
	var of []overrides.Record
	if key := r.URL.Query().Get("key"); key != "" {
		if err := transport.ValidKey([]byte(key)); err != nil {
			return nil, err
		}
		of = a.state(r.Context()).Spellings(key)
	}
	live := a.Live(r.Context(), of)
	for _, flows := range [][]usage.Flow{live.Keys, live.Networks, live.Traffic.Callers, live.Traffic.Networks} {
		for i := range flows {
			flows[i].Blocked = a.isBlocked(flows[i].Key)
			clear(flows[i].Bitmap[:])
		}
	}
	for i := range live.Senders {
		s := &live.Senders[i]
		s.SecretBlocked = s.Secret != "" && a.isBlocked(s.Secret)
		s.NetworkBlocked = s.Network != "" && a.isBlocked("ip="+s.Network)
		clear(s.Bitmap[:])
	}
	return live, nil
}

func (a *api) isBlocked(key string) bool {
	_, block := a.Store.Find(key)
	return block != nil
}
