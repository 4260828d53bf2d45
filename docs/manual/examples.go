package manual

import (
	"regexp"
	"testing"
)

var lineWithExample = regexp.MustCompile(`(?m)^.*\]\([\w./]*/examples/([\w-]+\.yaml)\).*\n`)

// WithExamples returns the text of a page as if it printed the policies of docs/examples that it links to.
// Each becomes a code block after the line with its link.
func WithExamples(t testing.TB, page string) string {
	t.Helper()
	return lineWithExample.ReplaceAllStringFunc(page, func(line string) string {
		name := lineWithExample.FindStringSubmatch(line)[1]
		return line + "\n```yaml\n" + Page(t, "docs/examples/"+name) + "```\n"
	})
}
