// Package peerjson has queries in JSON: a node asks another one a question, and gets an answer.
package peerjson

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/peer"
)

// An Client sends a query to another node, and returns its answer. Node.Ask is one.
type Client func(ctx context.Context, member string, kind peer.QueryKind, request []byte) ([]byte, error)

// Query asks another node, and reads an answer with at most so many values.
func (ask Client) Query(ctx context.Context, member string, kind peer.QueryKind, request, response any, maxValues int) error {
	text, err := json.Marshal(request)
	if err == nil {
		text, err = ask(ctx, member, kind, text)
	}
	if err != nil {
		return err
	}
	return unmarshal(text, response, maxValues)
}

// QueryAll asks other members the same at the same time. The answers and errors are in the order of
// the members.
func QueryAll[A any](ctx context.Context, ask Client, members []string, kind peer.QueryKind, request any, maxValues int) ([]A, []error) {
	responses, errs := make([]A, len(members)), make([]error, len(members))
	wait.All(len(members), len(members), func(i int) { errs[i] = ask.Query(ctx, members[i], kind, request, &responses[i], maxValues) })
	return responses, errs
}

// Handler returns a function for peer.Server.HandleQuery. It reads questions with at most so many
// values.
func Handler[Q, A any](maxValues int, response func(from peer.Member, q *Q) (A, error)) func(peer.Member, []byte) ([]byte, error) {
	return func(from peer.Member, request []byte) ([]byte, error) {
		var q Q
		if len(request) > 0 { // nodes of the neighbour release ask for usage without one
			if err := unmarshal(request, &q, maxValues); err != nil {
				return nil, err
			}
		}
		a, err := response(from, &q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(a)
	}
}

// MaxValues bounds the values of a message. The largest one, with pushed overrides, has about half
// as many.
const MaxValues = 200_000

// unmarshal is json.Unmarshal for a message of another node. Three bytes can stand for a structure
// of hundreds, so a megabyte could take a hundred times as much memory. unmarshal counts the values
// first, and takes memory only if there are at most so many.
func unmarshal(text []byte, into any, maxValues int) error {
	if n := countValues(text); n > maxValues {
		return fmt.Errorf("the message has %d values; the maximum is %d", n, maxValues)
	}
	return json.Unmarshal(text, into)
}

// countValues returns how many values JSON has at most: each begins the text, a list or an object, or
// follows a comma.
func countValues(text []byte) int {
	n, quoted := 1, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && quoted:
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == ',' || c == '[' || c == '{':
			n++
		}
	}
	return n
}
