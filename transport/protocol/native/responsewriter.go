package native

import (
	"strconv"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/protocol/msgpack"
)

// A writer writes the fields of a decision, in JSON or in MessagePack.
type writer struct {
	out    []byte
	json   bool
	fields int
}

// appendDecision appends a decision in either format. See view for when a field is omitted.
func appendDecision(b []byte, v *view, json bool) []byte {
	w := writer{out: append(b, '{'), json: json}
	w.boolean("allowed", v.allowed)
	if v.by != nil {
		w.number("limit", uint64(v.limit))
		w.number("remaining", uint64(v.remaining))
		w.number("reset_ms", uint64(v.reset))
		w.number("retry_ms", uint64(v.retry))
		w.text("by", v.by.Text)
	}
	if v.via != "" {
		w.text("via", v.via)
	}
	if v.policy && v.by != nil {
		w.text("rule", v.rule)
		w.number("current", v.current)
	}
	if v.never {
		w.boolean("never", true)
	}
	if v.repeat {
		w.boolean("repeat", true)
	}
	if v.wantsPlainKey {
		w.boolean("send_plain_key", true)
	}
	if v.unrecorded {
		w.boolean("unrecorded", true)
	}
	if v.settled || v.settle {
		w.boolean("settled", v.settled)
	}
	if v.paused || v.pause {
		w.boolean("paused", v.paused)
	}
	if v.failure != "" {
		w.text("error", v.failure)
	}
	if v.waited > 0 {
		w.number("waited_ms", uint64(v.waited))
	}
	if v.turn != bucket.NoQueue {
		w.boolean("queued", v.turn == bucket.Queued)
	}
	if len(v.shadow) > 0 {
		w.begin("shadow", '[', len(v.shadow))
		for i, name := range v.shadow {
			w.comma(i)
			writeText(&w, name)
		}
		w.punctuation(']')
	}
	if v.receipt != 0 {
		var hex [16]byte
		w.name("receipt")
		writeText(&w, appendReceipt(hex[:0], v.receipt))
	}
	if v.render {
		w.number("status", uint64(v.status))
		w.begin("headers", '{', len(v.headers))
		for i, h := range v.headers {
			w.comma(i)
			writeText(&w, h.Name)
			w.punctuation(':')
			writeText(&w, h.Value)
		}
		w.punctuation('}')
		if v.body != nil {
			w.name("body")
			writeText(&w, v.body)
		}
	}
	if json {
		return append(w.out, '}')
	}
	w.out[len(b)] = 0x80 | byte(w.fields) // fixmap: there are fewer than 16 fields
	return w.out
}

func (w *writer) name(name string) {
	if !w.json {
		w.out = msgpack.AppendString(w.out, name)
	} else {
		w.comma(w.fields)
		w.out = append(append(append(w.out, '"'), name...), '"', ':')
	}
	w.fields++
}

// punctuation writes c in JSON, and nothing in MessagePack.
func (w *writer) punctuation(c byte) {
	if w.json {
		w.out = append(w.out, c)
	}
}

func (w *writer) comma(before int) {
	if before > 0 {
		w.punctuation(',')
	}
}

// begin starts a field whose value is an array or map of n elements.
func (w *writer) begin(name string, bracket byte, n int) {
	w.name(name)
	w.punctuation(bracket)
	switch {
	case w.json:
	case bracket == '[':
		w.out = msgpack.AppendArray(w.out, n)
	default:
		w.out = msgpack.AppendMap(w.out, n)
	}
}

func (w *writer) boolean(name string, is bool) {
	w.name(name)
	if w.json {
		w.out = strconv.AppendBool(w.out, is)
	} else {
		w.out = msgpack.AppendBool(w.out, is)
	}
}

func (w *writer) number(name string, n uint64) {
	w.name(name)
	if w.json {
		w.out = strconv.AppendUint(w.out, n, 10)
	} else {
		w.out = msgpack.AppendUint(w.out, n)
	}
}

func (w *writer) text(name, text string) {
	w.name(name)
	writeText(w, text)
}

func writeText[S string | []byte](w *writer, text S) {
	if w.json {
		w.out = transport.AppendJSONString(w.out, text)
	} else {
		w.out = msgpack.AppendString(w.out, text)
	}
}
