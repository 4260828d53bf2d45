package main

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/docs/manual"
)

// Every link in the manual leads to a file and a heading that exist. So do the paths that it names.
func TestDocsLinks(t *testing.T) {
	for _, page := range manual.Files(t, ".md") {
		checkLinksOf(t, page, manual.Page(t, page), nil)
	}
}

var (
	linkTarget = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	pathInText = regexp.MustCompile("`((?:bench|bucket|cmd|docs|node|ring|transport)/[\\w./-]+)`")
)

// checkLinksOf checks the links in the text of a page. The pages in replaced have other texts than their files.
func checkLinksOf(t *testing.T, page, text string, replaced map[string]string) {
	t.Helper()
	for _, m := range pathInText.FindAllStringSubmatch(text, -1) {
		checkLink(t, page, m[1], "", replaced)
	}
	for _, m := range linkTarget.FindAllStringSubmatch(prose(text), -1) {
		if strings.Contains(m[1], "://") {
			continue
		}
		file, anchor, _ := strings.Cut(m[1], "#")
		target := page
		if file != "" {
			target = filepath.Join(filepath.Dir(page), file)
		}
		checkLink(t, page, target, anchor, replaced)
	}
}

var (
	codeExtensions = []string{".go", ".json", ".yaml", ".html", ".service", ".py", ".mjs"}
	linkInCode     = regexp.MustCompile(`(docs/[\w/-]+\.md)(?:#([\w-]+))?`)
)

// Help, errors, schemas and comments name only pages and headings that exist.
func TestCodeLinksToDocs(t *testing.T) {
	for _, file := range manual.Files(t, codeExtensions...) {
		for _, m := range linkInCode.FindAllStringSubmatch(manual.Page(t, file), -1) {
			checkLink(t, file, m[1], m[2], nil)
		}
	}
}

func checkLink(t *testing.T, from, target, anchor string, replaced map[string]string) {
	t.Helper()
	if _, err := os.Stat(filepath.Join(manual.Root(t), target)); err != nil {
		t.Errorf("%s links to %s, which does not exist", from, target)
		return
	}
	if anchor != "" && !slices.Contains(anchors(cmp.Or(replaced[target], manual.Page(t, target))), anchor) {
		t.Errorf("%s links to %s#%s, but the page has no such heading", from, target, anchor)
	}
}

// prose returns a page without its code blocks.
func prose(text string) string {
	return regexp.MustCompile("(?ms)^ *```.*?^ *```").ReplaceAllString(text, "")
}

// The site takes its navigation from the contents and its index pages, so a page that is not listed is hard to find.
func TestDocsContentsListEveryPage(t *testing.T) {
	const contents = "docs/README.md"
	listed := listedPages(t, contents)
	index := regexp.MustCompile(`(?m)^- \[.+\]\((.+)\): `)
	for _, m := range index.FindAllStringSubmatch(manual.Page(t, contents), -1) {
		listed = append(listed, listedPages(t, filepath.Join("docs", m[1]))...)
	}
	for _, page := range manual.Files(t, ".md") {
		if strings.HasPrefix(page, "docs/") && filepath.Base(page) != "README.md" && !slices.Contains(listed, page) {
			t.Errorf("neither %s nor one of its index pages lists %s", contents, page)
		}
	}
}

// listedPages returns the pages that begin a list item of a page, or that its first section has in a table.
func listedPages(t *testing.T, page string) (pages []string) {
	text := manual.Page(t, page)
	firstSection, _, _ := strings.Cut(text, "\n## ")
	items := regexp.MustCompile(`(?m)^- \[[^]]+\]\([^)]+\)`).FindAllString(text, -1)
	rows := regexp.MustCompile(`(?m)^\|.*`).FindAllString(firstSection, -1)
	for _, m := range regexp.MustCompile(`\]\(([^)#]+\.md)\)`).FindAllStringSubmatch(strings.Join(append(rows, items...), ""), -1) {
		pages = append(pages, filepath.Join(filepath.Dir(page), m[1]))
	}
	return pages
}

// Only the changelog's table maps releases to commits, and the changelog begins with this version.
func TestDocsNameReleasesByVersion(t *testing.T) {
	notes, table, _ := strings.Cut(manual.Page(t, "CHANGELOG.md"), "\n## Commits\n")
	if _, first, _ := strings.Cut(notes, "\n## "); !strings.HasPrefix(first, ownVersion()+"\n") {
		t.Errorf("the first section of CHANGELOG.md is not %s", ownVersion())
	}
	commits := regexp.MustCompile("`([0-9a-f]{7})").FindAllStringSubmatch(table, -1)
	if len(commits) == 0 {
		t.Fatal("CHANGELOG.md has no table of commits")
	}
	for _, page := range manual.Files(t, ".md") {
		text := strings.TrimSuffix(manual.Page(t, page), table)
		for _, commit := range commits {
			if strings.Contains(text, commit[1]) {
				t.Errorf("%s names the commit %s, want its version number", page, commit[1])
			}
		}
	}
}
