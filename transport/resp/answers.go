package resp

import (
	"strconv"
	"strings"
)

// The forms of answers. RESP 2 and 3 write them alike, but for maps.

func (b *batch) line(text string) { b.replies = append(append(b.replies, text...), "\r\n"...) }

// reply answers with a line. One that begins with - is an error: Redis's word for its kind follows.
// "": the answer is written already.
func (b *batch) reply(line string) {
	if strings.HasPrefix(line, "-") {
		b.bad++
	}
	if line != "" {
		b.line(line)
	}
}

func (b *batch) integer(n int64) { b.head(':', n) }

func (b *batch) bulk(text string) {
	b.head('$', int64(len(text)))
	b.line(text)
}

func (b *batch) bulks(texts ...string) {
	for _, t := range texts {
		b.bulk(t)
	}
}

// array begins an array of n elements.
func (b *batch) array(n int) { b.head('*', int64(n)) }

// mapHeader begins a map with n keys. Before RESP 3 it is an array in which each key is followed by its
// value.
func (b *batch) mapHeader(s *session, n int) {
	if s.resp3 {
		b.head('%', int64(n))
		return
	}
	b.array(2 * n)
}

func (b *batch) head(kind byte, n int64) {
	b.replies = append(strconv.AppendInt(append(b.replies, kind), n, 10), "\r\n"...)
}
