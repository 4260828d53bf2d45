package admin

import (
	"net/http"

	"github.com/stint-limiter/stint/node/internal/operator/senders"
	"github.com/stint-limiter/stint/node/internal/operator/targets"
	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/transport"
)

// Live is the response of /v1/live: the cluster's current request rates.
type Live struct {
	Now     int64    `json:"now_ms"`
	Nodes   int      `json:"nodes"`             // nodes that responded
	Missing []string `json:"missing,omitempty"` // members that have not
	Older   []string `json:"older,omitempty"`   // released, but no longer set
	usage.Live
	Senders []senders.Sender `json:"senders"`
	// Targets covers all requests, whatever the key.
	Targets targets.Report `json:"targets"`
}

func (a *api) live(r *http.Request) (any, error) {
	var of []Record
	if key := r.URL.Query().Get("key"); key != "" {
		if err := transport.ValidKey([]byte(key)); err != nil {
			return nil, err
		}
		s, _ := a.resolveSubject(r.Context(), key) // a key by which no rule counts can still have senders
		of = s.spellings()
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
