package tablefile

import (
	"errors"
	"fmt"
	"strings"
	"unsafe"

	"github.com/valyala/fastjson"
)

// A Budget limits the memory for reading policies and tables. Each step takes its estimate before
// it allocates. A nil Budget, or one without Max, has no limit.
type Budget struct {
	Max, Used int64
	Exceeded  bool
}

var errMemory = errors.New("not enough memory")

// Take reserves bytes, or returns an error for the operator.
func (b *Budget) Take(bytes int) error {
	if b == nil || b.Max == 0 {
		return nil
	}
	need := b.Used + int64(bytes)
	if need > b.Max {
		b.Exceeded = true
		return fmt.Errorf("%w: reading it needs at least %d MiB, and this node has %d MiB free for that; "+
			"make it smaller, or give the node more memory",
			errMemory, need>>20+1, b.Max>>20)
	}
	b.Used = need
	return nil
}

// Has reports whether Take would succeed.
func (b *Budget) Has(bytes int) bool { return b == nil || b.Max == 0 || b.Used+int64(bytes) <= b.Max }

// Release returns bytes that are no longer in use.
func (b *Budget) Release(bytes int) {
	if b != nil {
		b.Used = max(b.Used-int64(bytes), 0)
	}
}

// What the parsers allocate, in bytes.
const (
	lineBytes = 60 // of a list
	cellBytes = 24
	nodeBytes = 400 // of YAML
	// valueBytes is for a value in a record of JSON. The parser keeps each array that it has outgrown.
	valueBytes = 600
	// fieldBytes is for the name of a column without its text, or for a member of an object in a list of networks.
	fieldBytes = 200
	// wideCellBytes is for each cell of the widest line, which grows in each pass and is copied as a header.
	wideCellBytes = 100
	// longCopies is how often the longest line, string or record is copied, as it is unquoted, normalized and stored.
	longCopies = 6
)

// A recordParser parses one record of JSON at a time. It reuses its memory, so only the largest record counts.
type recordParser struct {
	fastjson.Parser
	budget *Budget
	taken  int
}

// reserve takes the memory for parsing a record.
func (p *recordParser) reserve(record string) error {
	values := 1 + strings.Count(record, ",") + strings.Count(record, "[") + strings.Count(record, "{")
	more := max(longCopies*len(record)+values*valueBytes-p.taken, 0)
	if err := p.budget.Take(more); err != nil {
		return err
	}
	p.taken += more
	return nil
}

// release returns the memory of a parser that is no longer used.
func (p *recordParser) release() {
	p.budget.Release(p.taken)
	*p = recordParser{}
}

// viewOf returns bytes that do not change as a string. A copy could take 128 MiB.
func viewOf(text []byte) string { return unsafe.String(unsafe.SliceData(text), len(text)) }

func longestLine(text string) (longest int) {
	for text != "" {
		end := endOfCell(text, '\n')
		longest, text = max(longest, end), skipLineEnd(text[end:])
	}
	return longest
}

// YAMLBytes estimates the memory for parsing YAML, by counting the characters that introduce a node.
func YAMLBytes(text string) int {
	nodes := 0
	for _, mark := range []string{",", "[", "{", ":", "- ", "\n"} {
		nodes += strings.Count(text, mark)
	}
	return 2*len(text) + nodes*nodeBytes
}

func jsonBytes(text string) int {
	containers := strings.Count(text, "[") + strings.Count(text, "{")
	return len(text) + cellBytes*containers + longCopies*longestString(text)
}

// longestString returns the length of the longest string or number in JSON.
func longestString(text string) (longest int) {
	start, isQuoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			isQuoted = !isQuoted
		case c == '\n' || (c == ',' && !isQuoted):
			start = i
		}
		longest = max(longest, i-start)
	}
	return longest
}

// csvBytes estimates the memory for the widest row that a text can have.
func csvBytes(text string, separators []byte) int {
	cells := 0
	for _, separator := range separators {
		cells = max(cells, strings.Count(text, string(separator)))
	}
	cells = min(cells, maxColumns)
	line := longestLine(text)
	return cellBytes*cells + wideCellBytes*min(cells, line) + longCopies*line
}

func countLines(text string) int {
	return 1 + strings.Count(text, "\n") + strings.Count(text, "\r") - strings.Count(text, "\r\n")
}
