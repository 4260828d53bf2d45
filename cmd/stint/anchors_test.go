package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/stint-limiter/stint/docs/manual"
)

// Users bookmark sections, and released binaries print links to them. So testdata/anchors has a file
// for each release, which lists its pages. Below a page stand its anchors, each after a tab.
const releasedAnchors = "cmd/stint/testdata/anchors"

var recordAnchors = flag.Bool("record-anchors", false, "record the manual's anchors as those of this version")

// This test checks the anchors as GitHub spells them. `make docs` checks them in the built site.
func TestDocsKeepReleasedAnchors(t *testing.T) {
	if *recordAnchors {
		path := filepath.Join(manual.Root(t), releasedAnchors, ownVersion()+".txt")
		if err := os.WriteFile(path, []byte(anchorRecord(t)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	records, err := filepath.Glob(filepath.Join(manual.Root(t), releasedAnchors, "*.txt"))
	if err != nil || len(records) == 0 {
		t.Fatalf("list %s: found %d files, error %v", releasedAnchors, len(records), err)
	}
	for _, record := range records {
		name := filepath.Base(record)
		var page string
		var present []string
		for line := range strings.Lines(manual.Page(t, releasedAnchors+"/"+name)) {
			anchor, isAnchor := strings.CutPrefix(strings.TrimSuffix(line, "\n"), "\t")
			if !isAnchor {
				page = strings.TrimSpace(line)
				present = anchors(manual.Page(t, page))
			} else if !slices.Contains(present, anchor) {
				t.Errorf("%s lacks the anchor #%s of release %s; put <a id=%q></a> above the heading that replaces it",
					page, anchor, strings.TrimSuffix(name, ".txt"), anchor)
			}
		}
	}
}

// A link to an anchor that occurs twice leads to the first, which may be the wrong one.
func TestDocsHaveEachAnchorOnce(t *testing.T) {
	for _, page := range manual.Files(t, ".md") {
		names := anchors(manual.Page(t, page))
		for i, name := range names {
			if slices.Contains(names[:i], name) {
				t.Errorf("%s has the anchor #%s twice", page, name)
			}
		}
	}
}

func TestAnchorsOfAPage(t *testing.T) {
	const page = "# A [title](x.md)\n\n<a id=\"old-name\"></a>\n\n## `cost.max`\n\n```\n# a comment\n```\n\n## Steps\n\n## Steps\n"
	want := []string{"a-title", "costmax", "steps", "steps-1", "old-name"}
	if got := anchors(page); !slices.Equal(got, want) {
		t.Errorf("anchors(%q) = %q, want %q", page, got, want)
	}
}

// anchorRecord returns the content of a file in releasedAnchors. It leaves out the changelog, whose
// headings repeat, so that each release renumbers their anchors.
func anchorRecord(t *testing.T) string {
	var record strings.Builder
	for _, page := range manual.Files(t, ".md") {
		if page != "README.md" && !strings.HasPrefix(page, "docs/") {
			continue
		}
		record.WriteString(page + "\n")
		for _, name := range anchors(manual.Page(t, page)) {
			record.WriteString("\t" + name + "\n")
		}
	}
	return record.String()
}

var (
	headingLine = regexp.MustCompile(`(?m)^#+ (.*)$`)
	linkInText  = regexp.MustCompile(`\[(.*?)\]\(.*?\)`)
	anchorLine  = regexp.MustCompile(`(?m)^<a id="(.+)"></a>$`)
)

// anchors returns the names that GitHub gives a page's headings, and then those that the page keeps for
// former headings. A heading that repeats gets a number.
func anchors(text string) []string {
	text = prose(text)
	var names []string
	repeats := map[string]int{}
	for _, heading := range headingLine.FindAllStringSubmatch(text, -1) {
		name := anchorOf(linkInText.ReplaceAllString(heading[1], "$1"))
		number := repeats[name]
		repeats[name]++
		if number > 0 {
			name = fmt.Sprint(name, "-", number)
		}
		names = append(names, name)
	}
	for _, kept := range anchorLine.FindAllStringSubmatch(text, -1) {
		names = append(names, kept[1])
	}
	return names
}

func anchorOf(heading string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == ' ':
			return '-'
		case r == '-', r == '_', unicode.IsLetter(r), unicode.IsDigit(r):
			return unicode.ToLower(r)
		}
		return -1
	}, heading)
}
