package proxy

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/docs/manual"
)

// The examples in the manual behave behind the proxy as their tables say. Package policy tests every
// row, including those that need many requests or a specific time of day.
func TestExamplesOfTheManual(t *testing.T) {
	var pages string
	for _, name := range []string{"plans", "logins", "ai-tokens", "policy-examples"} {
		pages += "\n#" + manual.Page(t, "docs/guides/"+name+".md") // the title begins a section too
	}
	pages += "\n" + manual.Page(t, "transport/policy/testdata/guides/unprinted.md")
	pages = manual.WithExamples(t, pages)
	row := regexp.MustCompile("(?m)^\\| `([^`]+)`((?: `[^`]+`)*)(?:, response `200` `(.+)`)? \\| (\\d+) \\|")
	ran := 0
	for _, example := range strings.Split(pages, "\n## ")[1:] {
		title, text, _ := strings.Cut(example, "\n")
		_, policy, _ := strings.Cut(text, "```yaml\n")
		policy, rows, _ := strings.Cut(policy, "```")
		if strings.Contains(policy, "/1s") || strings.Contains(policy, " concurrent ") {
			// A busy machine can outlast a one-second window, and sequential requests never
			// reach a concurrency limit.
			continue
		}
		if _, table, ok := strings.Cut(text, "```csv\n"); ok {
			table, _, _ = strings.Cut(table, "```")
			policy = regexp.MustCompile(`\w+\.csv`).ReplaceAllString(policy, "customers.csv")
			policy += "\ncustomers.csv:\n" + table
		}
		s := situation{rules: policy}
		for _, m := range row.FindAllStringSubmatch(rows, -1) {
			content := strings.ReplaceAll(strings.Trim(m[2], " `"), "` `", "\n")
			if m[3] != "" {
				content = "Answer: " + m[3] + "\n" + content
			}
			if passes, _ := strconv.Atoi(m[4]); passes <= 50 {
				s.sent = append(s.sent, sent{m[1], content, passes})
			}
		}
		ran += len(s.sent)
		if len(s.sent) > 0 {
			t.Run(title, s.run)
		}
	}
	if ran < 15 {
		t.Errorf("ran %d requests from the guides, want at least 15", ran)
	}
}
