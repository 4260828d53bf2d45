package ledger

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/ticket/tickettest"
)

// fasthttp's first response starts a goroutine that never ends, so it must not be in a bubble.
func init() { new(fasthttp.ResponseHeader).Header() }

// serveTicketed puts middleware before the backend, beside each of the first nodes. Every second
// one returns its tickets to another node, which has to relay them.
func (c *cluster) serveTicketed(nodes int, backend http.Handler) {
	for i, n := range c.nodes[:nodes] {
		c.serve(n.address(ticketedPort), authenticate(tickettest.Middleware(c.poster(n), c.poster(c.nodes[i-i%2]), backend)))
	}
}

func (c *cluster) poster(n *node) tickettest.Post {
	return func(path string, in, out any) error { return c.post(context.Background(), n, path, in, out) }
}

var errUnavailable = errors.New("no node could decide")

// post calls the API of a node from its own host. It disconnects when ctx ends.
func (c *cluster) post(ctx context.Context, n *node, path string, in, out any) error {
	address := n.address(server.DefaultPort)
	body, _ := json.Marshal(in)
	request, _ := http.NewRequest(http.MethodPost, "http://"+address+path, bytes.NewReader(body))
	conn, err := c.network.Host(n.ip).Dial(ctx, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	request.Write(conn)
	response, err := http.ReadResponse(bufio.NewReader(conn), request)
	if err != nil {
		return err
	}
	if response.StatusCode == http.StatusServiceUnavailable {
		return errUnavailable
	}
	if response.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(response.Body)
		return fmt.Errorf("POST %s: status %d: %s", path, response.StatusCode, text)
	}
	return json.NewDecoder(response.Body).Decode(out)
}
