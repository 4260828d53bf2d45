package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/docs/manual"
)

// Each row of the tour names a method, and the file that declares it. So does a method in the row's text.
func TestDocsTourNamesTheCode(t *testing.T) {
	const page = "docs/internals/tour.md"
	text := manual.Page(t, page)
	rows := regexp.MustCompile("(?m)^\\| (`\\w+\\.\\w+`) \\| `(.+\\.go)` \\| (.+) \\|$").FindAllStringSubmatch(text, -1)
	if want := strings.Count(text, "\n| ") - strings.Count(text, "\n| Function |"); len(rows) == 0 || len(rows) != want {
		t.Fatalf("%s has %d rows with a method and a file, want all %d", page, len(rows), want)
	}
	method := regexp.MustCompile("`(\\w+)\\.(\\w+)`")
	for _, row := range rows {
		file := row[2]
		source := manual.Page(t, file)
		for _, name := range method.FindAllStringSubmatch(row[1]+row[3], -1) {
			declaration := regexp.MustCompile(`(?m)^func \(\w+ \*?` + name[1] + `\) ` + name[2] + `\(`)
			if !declaration.MatchString(source) {
				t.Errorf("%s names %s, which %s does not declare", page, name[0], file)
			}
		}
	}
}
