package conformance

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/internal/conformance/model"
	"github.com/stint-limiter/stint/transport/testing/websocket"
)

// An exchange is one request to one cluster, from when it is sent until its response has ended.
type exchange struct {
	id       string
	planned  model.APIResponse
	released chan struct{} // closed to let the API respond

	once      sync.Once
	decided   chan struct{} // closed when the request has reached the API or has been denied
	decidedAt time.Time

	done     chan struct{} // closed when response and err are set
	response model.Response
	err      error
	// reachedAPI is valid once decided is closed.
	reachedAPI bool
}

func (e *exchange) markDecided(reachedAPI bool) {
	e.once.Do(func() {
		e.decidedAt, e.reachedAPI = time.Now(), reachedAPI
		close(e.decided)
	})
}

const exchangeHeader = "X-Exchange"

// An api is the backend behind the proxy and the middleware.
type api struct {
	exchanges sync.Map // by ID
	count     atomic.Int64
}

func (a *api) newExchange(planned model.APIResponse) *exchange {
	e := &exchange{id: strconv.FormatInt(a.count.Add(1), 10), planned: planned}
	e.released = make(chan struct{})
	e.decided = make(chan struct{})
	e.done = make(chan struct{})
	a.exchanges.Store(e.id, e)
	return e
}

func (a *api) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Header["Upgrade"] != nil {
		websocket.Echo(w, r)
		return
	}
	found, ok := a.exchanges.LoadAndDelete(r.Header.Get(exchangeHeader))
	if !ok {
		http.NotFound(w, r)
		return
	}
	e := found.(*exchange)
	_, _ = io.Copy(io.Discard, r.Body)
	e.markDecided(true)
	<-e.released
	headers, body := apiResponse(e.planned)
	for name := range headers {
		w.Header().Set(name, headers.Get(name))
	}
	w.WriteHeader(e.planned.Status)
	_, _ = io.WriteString(w, body)
}

// apiResponse returns the headers and the JSON body of a planned response.
func apiResponse(planned model.APIResponse) (http.Header, string) {
	headers := http.Header{"Content-Type": {"application/json"}}
	if planned.IsScript {
		headers.Set("Content-Type", "text/javascript")
	}
	body := `{`
	if planned.Used > 0 {
		headers.Set(model.CostHeader, strconv.FormatInt(planned.Used, 10))
		body += fmt.Sprintf("%q:%d,", model.CostField, planned.Used)
	}
	body += `"padding":"`
	return headers, body + strings.Repeat("x", int(planned.Size)-len(body)-2) + `"}`
}
