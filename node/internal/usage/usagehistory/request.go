package usagehistory

import (
	"context"

	"github.com/vmihailenco/msgpack/v5"
)

// A Request carries one of three messages to a node. On the wire, their fields share one map.
type Request struct {
	NodeQuery    `msgpack:",inline"`
	CatalogRange `msgpack:",inline"`
	// Sync is a replication message (receive.go).
	Sync []byte `msgpack:"Sync"`
}

// A CatalogRange asks for the node's catalog of that range (plan.go).
type CatalogRange struct {
	CatalogFrom int64 `msgpack:"CatalogFrom"`
	CatalogTo   int64 `msgpack:"CatalogTo"`
}

// A Response is one node's response to a Request.
type Response struct {
	Begins  int64  `msgpack:"Begins"` // the start of the node's history in Unix seconds, or 0
	OnDisk  bool   `msgpack:"OnDisk"`
	Failed  string `msgpack:"Failed"`  // why the history on disk is missing from this response
	TooLong bool   `msgpack:"TooLong"` // the sender must split the time range
	// ManyKeys says that the keys do not fit in one response, so the sender must use more parts.
	ManyKeys bool     `msgpack:"ManyKeys"`
	Periods  []Period `msgpack:"Periods"`

	// Catalog and Sync respond to those kinds of requests, as JSON.
	Catalog []byte `msgpack:"Catalog"`
	Sync    []byte `msgpack:"Sync"`
}

// Handle responds to a request with at most maxBytes.
func (h *History) Handle(ctx context.Context, q Request, maxBytes int) (Response, error) {
	switch {
	case q.Sync != nil:
		return h.sync(q.Sync)
	case q.CatalogTo != 0:
		return h.catalog(q.CatalogFrom, q.CatalogTo)
	default:
		return h.runQuery(ctx, q.NodeQuery, maxBytes)
	}
}

// HandleEncoded is like Handle, for a peer's request in MessagePack.
func (h *History) HandleEncoded(ctx context.Context, request []byte, maxBytes int) ([]byte, error) {
	var q Request
	if err := read(request, &q); err != nil {
		return nil, err
	}
	a, err := h.Handle(ctx, q, maxBytes)
	if err != nil {
		return nil, err
	}
	return msgpack.Marshal(&a)
}

// RemoteSource returns a Source that encodes each request, passes it to send, and decodes the response.
func RemoteSource(send func(ctx context.Context, request []byte) ([]byte, error)) Source {
	return func(ctx context.Context, q Request) (a Response, err error) {
		request, err := msgpack.Marshal(&q)
		if err != nil {
			return a, err
		}
		response, err := send(ctx, request)
		if err == nil {
			err = read(response, &a)
		}
		return a, err
	}
}
