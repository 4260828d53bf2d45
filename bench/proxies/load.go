package proxies

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/valyala/fasthttp"
)

const (
	clients        = 32
	requestTimeout = 30 * time.Second
)

// A Workload is what each client sends, one request after another.
type Workload struct {
	Name       string
	Body       string // a GET has none
	Reconnects bool   // each request has a connection of its own
}

// JSON returns a body of so many bytes.
func JSON(size int) string {
	const empty = `{"text":""}`
	return `{"text":"` + strings.Repeat("x", size-len(empty)) + `"}`
}

// Workloads returns GETs and POSTs, on connections that are kept and on new ones.
func Workloads() []Workload {
	return []Workload{
		{Name: "get"},
		{Name: "get-new", Reconnects: true},
		{Name: "post-10k", Body: JSON(10_000)},
		{Name: "post-10k-new", Body: JSON(10_000), Reconnects: true},
		{Name: "post-100-new", Body: JSON(100), Reconnects: true},
	}
}

func (w *Workload) request(client int) []byte {
	method, more := "GET", ""
	if w.Body != "" {
		method, more = "POST", fmt.Sprintf("Content-Type: application/json\r\nContent-Length: %d\r\n", len(w.Body))
	}
	if w.Reconnects {
		more += "Connection: close\r\n"
	}
	const head = "%s /items HTTP/1.1\r\nHost: api.example.com\r\nUser-Agent: bench\r\nAccept: application/json\r\nX-Api-Key: key%d\r\n"
	return fmt.Appendf(nil, head+"%s\r\n%s", method, client, more, w.Body)
}

// A Result counts the requests of a load.
type Result struct {
	OK, Failed int
	FirstError error
}

// Send keeps the clients busy until ctx is done. Each stops earlier after so many requests.
func (w *Workload) Send(ctx context.Context, address string, requestsPerClient int) (total Result) {
	var all sync.WaitGroup
	var mu sync.Mutex // protects total
	for i := range clients {
		all.Go(func() {
			c := client{address: address, request: w.request(i)}
			defer c.disconnect()
			for n := 0; n < requestsPerClient && ctx.Err() == nil; n++ {
				err := c.exchange(context.WithoutCancel(ctx))
				mu.Lock()
				if err == nil {
					total.OK++
				} else {
					total.Failed, total.FirstError = total.Failed+1, cmp.Or(total.FirstError, err)
				}
				mu.Unlock()
			}
		})
	}
	all.Wait()
	return total
}

type client struct {
	address  string
	request  []byte
	conn     net.Conn // nil between two connections
	in       bufio.Reader
	response fasthttp.Response
}

func (c *client) exchange(ctx context.Context) (err error) {
	if c.conn == nil {
		c.conn, err = (&net.Dialer{Timeout: requestTimeout}).DialContext(ctx, "tcp", c.address)
		if err != nil {
			return err
		}
		c.in.Reset(c.conn)
	}
	_ = c.conn.SetDeadline(time.Now().Add(requestTimeout)) // otherwise the write fails
	_, err = c.conn.Write(c.request)
	if err == nil {
		err = c.response.Read(&c.in)
	}
	if err != nil {
		c.disconnect()
		return err
	}
	if c.response.ConnectionClose() {
		_, _ = io.Copy(io.Discard, &c.in) // the proxy closes first, so that the clients keep their ports
		c.disconnect()
	}
	if status := c.response.StatusCode(); status != fasthttp.StatusOK {
		return fmt.Errorf("status %d: %.200s", status, c.response.Body())
	}
	return nil
}

func (c *client) disconnect() {
	if c.conn != nil {
		_ = c.conn.Close()
		c.conn = nil
	}
}
