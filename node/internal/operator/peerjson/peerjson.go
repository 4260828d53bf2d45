// Package peerjson has queries in JSON: a node asks another one a question, and gets an answer.
package peerjson

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/peer"
)

// An Asker sends a query to another node, and returns its answer. Node.Ask is one.
type Asker func(ctx context.Context, member string, kind peer.QueryKind, question []byte) ([]byte, error)

// Ask asks another node, and reads an answer with at most so many values.
func (ask Asker) Ask(ctx context.Context, member string, kind peer.QueryKind, question, answer any, most int) error {
	text, err := json.Marshal(question)
	if err == nil {
		text, err = ask(ctx, member, kind, text)
	}
	if err != nil {
		return err
	}
	return unmarshal(text, answer, most)
}

// AskAll asks other members the same at the same time. The answers and errors are in the order of
// the members.
func AskAll[A any](ctx context.Context, ask Asker, members []string, kind peer.QueryKind, question any, most int) ([]A, []error) {
	answers, errs := make([]A, len(members)), make([]error, len(members))
	wait.All(len(members), len(members), func(i int) { errs[i] = ask.Ask(ctx, members[i], kind, question, &answers[i], most) })
	return answers, errs
}

// Answers returns a function for peer.Server.HandleQuery. It reads questions with at most so many
// values.
func Answers[Q, A any](most int, answer func(from peer.Member, q *Q) (A, error)) func(peer.Member, []byte) ([]byte, error) {
	return func(from peer.Member, question []byte) ([]byte, error) {
		var q Q
		if len(question) > 0 { // nodes of the neighbour release ask for usage without one
			if err := unmarshal(question, &q, most); err != nil {
				return nil, err
			}
		}
		a, err := answer(from, &q)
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
func unmarshal(text []byte, into any, most int) error {
	if n := values(text); n > most {
		return fmt.Errorf("the message has %d values; the maximum is %d", n, most)
	}
	return json.Unmarshal(text, into)
}

// values returns how many values JSON has at most: each begins the text, a list or an object, or
// follows a comma.
func values(text []byte) int {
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
