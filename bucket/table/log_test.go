package table

import (
	"fmt"
	"strings"
)

// A lazyLog has the steps of a random test. It formats them only if the test fails, because that takes longer
// than the steps. So their arguments must not change afterward.
type lazyLog []logged

type logged struct {
	format string
	args   []any
}

func (l *lazyLog) addf(format string, args ...any) { *l = append(*l, logged{format, args}) }

// tail returns the first line, which names the seed, and the last n.
func (l lazyLog) tail(n int) string {
	var text strings.Builder
	for i, line := range l {
		if i == 0 || i >= len(l)-n {
			fmt.Fprintf(&text, line.format+"\n", line.args...)
		}
	}
	return text.String()
}
