package table

import (
	"fmt"
	"strings"
)

// A Budget limits the memory for reading policies and tables. Each step takes its estimate before
// it allocates. A nil Budget, or one without Max, has no limit.
type Budget struct {
	Max, Used int64
	Exceeded  bool
}

// Take reserves bytes, or returns an error for the operator.
func (b *Budget) Take(bytes int) error {
	if b == nil || b.Max == 0 {
		return nil
	}
	need := b.Used + int64(bytes)
	if need > b.Max {
		b.Exceeded = true
		return fmt.Errorf("not enough memory: reading it needs at least %d MiB, and this node has %d MiB free for that; "+
			"make it smaller, or give the node more memory",
			need>>20+1, b.Max>>20)
	}
	b.Used = need
	return nil
}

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
)

// YAMLBytes estimates the memory for parsing YAML, by counting the characters that introduce a node.
func YAMLBytes(text string) int {
	nodes := 0
	for _, mark := range []string{",", "[", "{", ":", "- ", "\n"} {
		nodes += strings.Count(text, mark)
	}
	return 2*len(text) + nodes*nodeBytes
}

func jsonBytes(text string) int {
	return len(text) + cellBytes*(strings.Count(text, "[")+strings.Count(text, "{"))
}

// csvBytes estimates the memory for the widest row that a text can have.
func csvBytes(text string, separators []byte) int {
	cells := 0
	for _, separator := range separators {
		cells = max(cells, strings.Count(text, string(separator)))
	}
	return cellBytes * min(cells, maxColumns)
}

func countLines(text string) int {
	return 1 + strings.Count(text, "\n") + strings.Count(text, "\r") - strings.Count(text, "\r\n")
}
