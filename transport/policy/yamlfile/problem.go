package yamlfile

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
)

type Severity uint8

const (
	Error   Severity = iota // the file cannot be used
	Warning                 // the file can be used, but probably has a mistake
	Note                    // what an import has done, or how many problems are left out; never a finding about a policy
)

// String returns the word that compilers and GitHub use: error, warning or note.
func (s Severity) String() string { return [...]string{"error", "warning", "note"}[min(s, Note)] }

func (s Severity) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

type Problem struct {
	File string `json:"file"` // the name passed to Parse or Load
	// Line and Col start at 1. Col and Len count characters, and Len is at least 1. Line is 0 for a
	// problem with the whole file, such as a read error.
	Line     int      `json:"line"`
	Col      int      `json:"col"`
	Len      int      `json:"len"`
	Severity Severity `json:"severity"`
	Message  string   `json:"message"`        // what is wrong
	Hint     string   `json:"hint,omitempty"` // a suggested fix, or ""
	// Source is the offending line, with secrets masked by asterisks. A very long line is clipped
	// to the part around Col.
	Source string `json:"source,omitempty"`

	shift int // the number of characters removed in front of Source
}

type Problems []Problem

// Err reports whether any problem is an error, which makes the file unusable.
func (ps Problems) Err() bool {
	return slices.ContainsFunc(ps, func(p Problem) bool { return p.Severity == Error })
}

func (ps Problems) Count(s Severity) int { return len(ps.Of(s)) }

func (ps Problems) Of(s Severity) Problems {
	return slices.DeleteFunc(slices.Clone(ps), func(p Problem) bool { return p.Severity != s })
}

// WriteText writes each problem as `FILE:LINE:COL: message`, which editors and CI systems can link
// to. The source line follows, then carets under the offending text and the hint. The last line
// gives the totals.
func (ps Problems) WriteText(w io.Writer) error {
	b := bufio.NewWriter(w)
	for i := range ps {
		ps[i].Text(b)
	}
	if s := ps.Counts(); s != "" {
		fmt.Fprintln(b, s)
	}
	return b.Flush()
}

// Counts returns the totals, such as `20 errors` or `1 error, 2 warnings`. Notes are not counted,
// because they require no change.
func (ps Problems) Counts() string {
	var parts []string
	for _, s := range []Severity{Error, Warning} {
		if n := ps.Count(s); n > 0 {
			parts = append(parts, Plural(n, s.String()))
		}
	}
	return strings.Join(parts, ", ")
}

func (p *Problem) Text(b *bufio.Writer) {
	_, _ = b.WriteString(Printable(p.File) + ":")
	if p.Line > 0 {
		fmt.Fprintf(b, "%d:%d:", p.Line, p.Col)
	}
	if p.Severity != Error {
		_, _ = b.WriteString(" " + p.Severity.String() + ":")
	}
	_, _ = b.WriteString(" " + Printable(p.Message) + "\n")
	if p.Source == "" {
		if p.Hint != "" {
			fmt.Fprintf(b, "    %s\n", Printable(p.Hint))
		}
		return
	}
	// Strip the indentation. Keep other tabs before the carets, so that they align at any tab width.
	line := []rune(p.Source)
	from := min(max(p.Col-1-p.shift, 0), len(line))
	indent := from - len([]rune(strings.TrimLeft(string(line[:from]), " \t")))
	fmt.Fprintf(b, "    %s\n    ", Printable(strings.TrimRight(string(line[indent:]), " \t")))
	_, _ = b.WriteString(notTab.ReplaceAllString(string(line[indent:from]), " "))
	_, _ = b.WriteString(strings.Repeat("^", max(1, min(p.Len, len(line)-from))))
	if p.Hint != "" {
		_, _ = b.WriteString("  " + Printable(p.Hint))
	}
	_ = b.WriteByte('\n')
}

var notTab = regexp.MustCompile(`[^\t]`)

// WriteJSON writes the problems as one JSON array of {file, line, col, len, severity, message,
// hint, source}.
func (ps Problems) WriteJSON(w io.Writer) error {
	if ps == nil {
		ps = Problems{} // not null
	}
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	return e.Encode(ps)
}

var (
	githubData     = strings.NewReplacer("%", "%25", "\r", "%0D", "\n", "%0A")
	githubProperty = strings.NewReplacer("%", "%25", "\r", "%0D", "\n", "%0A", ":", "%3A", ",", "%2C")
)

// WriteGitHub writes the problems as GitHub Actions workflow commands, which appear as annotations
// on a pull request: `::error file=…,line=…,col=…,endColumn=…::message`. A note becomes a notice.
func (ps Problems) WriteGitHub(w io.Writer) error {
	b := bufio.NewWriter(w)
	for _, p := range ps {
		level, message := p.Severity.String(), p.Message
		if p.Severity == Note {
			level = "notice"
		}
		if p.Hint != "" {
			message += " (" + p.Hint + ")"
		}
		fmt.Fprintf(b, "::%s file=%s", level, githubProperty.Replace(p.File))
		if p.Line > 0 {
			fmt.Fprintf(b, ",line=%d,col=%d,endColumn=%d", p.Line, p.Col, p.Col+p.Len)
		}
		fmt.Fprintf(b, "::%s\n", githubData.Replace(message))
	}
	return b.Flush()
}

type File struct {
	Name string
	Src  []byte
	// Unchanged is the textfile.Checksum of a table that was loaded before, and so has no Src. It is 0 otherwise.
	Unchanged uint64
}

// A Fault is a problem inside one scalar: the bytes At to At+N, what is wrong, and a suggested fix.
type Fault struct {
	At, N     int
	Msg, Hint string
	Severity  Severity
}
