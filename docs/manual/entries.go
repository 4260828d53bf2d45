package manual

import (
	"regexp"
	"strings"
	"testing"
)

// An Entry is a section of the reference whose heading names a policy key, as code.
type Entry struct {
	// Names has the keys in the heading.
	Names []string
	// Text is what follows the heading, up to the next one.
	Text string
}

var (
	entryHeading = regexp.MustCompile("(?m)^##+ `(.+)`\n")
	entryStart   = regexp.MustCompile("^\n[A-Z].+[.:]\n\n```")
)

// Entries returns the entries of a page. Each must start with a paragraph and an example.
func Entries(t testing.TB, path string) []Entry {
	t.Helper()
	page := Page(t, path)
	var entries []Entry
	for _, at := range entryHeading.FindAllStringSubmatchIndex(page, -1) {
		names := strings.Split(page[at[2]:at[3]], "`, `")
		text, _, _ := strings.Cut(page[at[1]:], "\n##")
		if !entryStart.MatchString(text) {
			t.Errorf("%s: the section of %s starts with %.60q, want a paragraph and then an example", path, names[0], text)
		}
		entries = append(entries, Entry{Names: names, Text: text})
	}
	return entries
}

// CodeBlocks returns the code blocks of a text that are in one language.
func CodeBlocks(text, language string) []string {
	var blocks []string
	for _, rest := range strings.Split(text, "\n```"+language+"\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		blocks = append(blocks, block)
	}
	return blocks
}
