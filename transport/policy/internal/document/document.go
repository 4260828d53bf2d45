// Package document writes a short document of headings, paragraphs, tables, lists and examples as
// Markdown or as an HTML page. Text stays text in both: no character of it has a meaning in the
// output.
package document

import (
	_ "embed"
	"html"
	"io"
	"regexp"
	"strings"
	"text/template"
	"unicode"
)

// A Document is a page with a title. In its texts, Code marks what is code.
type Document struct {
	Title  string
	Blocks []Block
}

// A Block is a heading, a paragraph, a list, a table, or an example, which is shown as it is.
type Block struct {
	Heading, Paragraph, Example string
	List, Columns               []string
	Rows                        [][]string
}

func (d *Document) Add(b Block) {
	if b.Heading != "" || b.Paragraph != "" || b.Example != "" || b.List != nil || b.Rows != nil {
		d.Blocks = append(d.Blocks, b)
	}
}

const codeMark = "\x00"

// Code returns a part of a text that is shown in a fixed font.
func Code(s string) string { return codeMark + strings.ReplaceAll(s, codeMark, "") + codeMark }

func inline(text string, plain, code func(s string) string) string {
	var b strings.Builder
	for i, part := range strings.Split(text, codeMark) {
		if i%2 == 0 {
			b.WriteString(plain(part))
		} else {
			b.WriteString(code(part))
		}
	}
	return b.String()
}

var (
	//go:embed page.html
	pageHTML string
	//go:embed page.md
	pageMarkdown string

	htmlPage = template.Must(template.New("").Funcs(template.FuncMap{
		"text": func(s string) string {
			return inline(s, html.EscapeString, func(s string) string { return "<code>" + html.EscapeString(s) + "</code>" })
		},
	}).Parse(pageHTML))

	markdownPage = template.Must(template.New("").Funcs(template.FuncMap{
		"text": func(s string) string { return inline(s, escaped, fenced) },
		"cell": func(s string) string { // a vertical bar must be escaped even inside code
			return inline(s, escaped, func(s string) string { return fenced(strings.ReplaceAll(s, "|", `\|`)) })
		},
		"fenced": func(s string) string {
			s = strings.TrimRight(s, "\n")
			return fence(s, 3) + "\n" + s + "\n" + fence(s, 3)
		},
	}).Parse(pageMarkdown))
)

// WriteHTML writes the document as a whole HTML page. It needs no other file.
func (d *Document) WriteHTML(w io.Writer) error { return htmlPage.Execute(w, d) }

// WriteMarkdown writes the document in the Markdown that GitHub, GitLab and most generators of
// sites read.
func (d *Document) WriteMarkdown(w io.Writer) error { return markdownPage.Execute(w, d) }

// fenced returns code in a line of Markdown.
func fenced(s string) string {
	s = oneLine(s)
	f := fence(s, 1)
	if strings.HasPrefix(s, "`") || strings.HasSuffix(s, "`") {
		s = " " + s + " "
	}
	return f + s + f
}

var (
	marks    = regexp.MustCompile("[\\\\`*_\\[\\]<>|&~$]|^[#+=-]")
	numbered = regexp.MustCompile(`^(\d+)([.)])`) // at the beginning of a line it makes a list
)

// escaped escapes each character that Markdown may read as more than itself.
func escaped(s string) string {
	return numbered.ReplaceAllString(marks.ReplaceAllString(oneLine(s), `\$0`), `$1\$2`)
}

func oneLine(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) || r == '\u2028' || r == '\u2029' {
			return ' '
		}
		return r
	}, s)
}

// fence returns as many backquotes as s does not have, and at least some.
func fence(s string, least int) string {
	f := strings.Repeat("`", least)
	for strings.Contains(s, f) {
		f += "`"
	}
	return f
}
