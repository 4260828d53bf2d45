// Package yamlfile decodes YAML files that people edit. It reports all problems in one pass, each
// with its position and a suggested fix.
//
// The YAML library's own decoding does not give the positions and hints that this needs. So a
// Decoder walks the library's nodes, guided by tables of fields. It maps each byte of a value to
// its source position (source.go), and translates syntax errors (syntax.go).
package yamlfile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/sys/textfile"
)

// A Decoder decodes one file and collects its problems. Call Open first and Finish last.
type Decoder struct {
	*source
	File     string
	Problems Problems
	// secrets are the byte ranges of the source that messages must mask.
	secrets  [][2]int
	Depth    int  // the maximum nesting depth; 0 means MaxDepth
	SkipNull bool // treat a field without a value as absent
	omitted  int  // the number of problems beyond MaxProblems
}

func (d *Decoder) base() *Decoder { return d }

// Again returns a decoder for further problems with the file that d has read.
func (d *Decoder) Again() *Decoder {
	return &Decoder{source: d.source, File: d.File, secrets: slices.Clone(d.secrets)}
}

// Open parses src and returns its root node, or nil after reporting why it cannot. what names the
// kind of file, for messages.
func (d *Decoder) Open(src []byte, what string) *yaml.Node {
	d.source = NewSource("")
	if len(src) > MaxFile {
		d.Problems = Problems{{File: d.File, Message: "the file is larger than 1 MiB", Hint: "is it a " + what + "?"}}
		return nil
	}
	d.source = NewSource(string(textfile.Decode(src)))
	root, bad := d.tree()
	if bad != nil {
		d.Report(Error, bad.At, bad.N, bad.Msg, bad.Hint)
		return nil
	}
	if !d.withinLimits(root) {
		return nil
	}
	return Deref(root)
}

// ignoreComment accepts the warnings and notes of its line.
var ignoreComment = regexp.MustCompile(`\s#\s*stint:\s?ignore\b`)

// Report reports a problem about the n bytes at offset at.
func (d *Decoder) Report(s Severity, at, n int, msg, hint string) {
	if len(d.Problems) >= MaxProblems && (s != Error || d.Problems.Err()) { // warnings must not hide the first error
		d.omitted++
		return
	}
	at = min(at, len(d.src))
	line, col := d.position(at)
	if s != Error && ignoreComment.MatchString(d.Line(line)) {
		return
	}
	if at+n > d.Lines[line-1]+len(d.Line(line)) {
		n = d.Lines[line-1] + len(strings.TrimRight(d.Line(line), " \t")) - at // the carets must stay on one line
	}
	length := utf8.RuneCountInString(d.src[at : at+max(n, 0)])
	d.Problems = append(d.Problems, Problem{File: d.File, Line: line, Col: col, Len: max(length, 1), Severity: s, Message: msg, Hint: hint})
}

// At reports a problem about a node. It marks all of a scalar, or the start of any other node.
func (d *Decoder) At(s Severity, n *yaml.Node, hint, format string, args ...any) {
	at, size := d.Offset(n.Line, n.Column), 1
	if n.Kind == yaml.ScalarNode {
		to := d.ValueOffsets(n)
		at, size = to[0], to[len(to)-1]-to[0]
	}
	d.Report(s, at, size, fmt.Sprintf(format, args...), hint)
}

// Errorf reports an error about a node, and returns false.
func (d *Decoder) Errorf(n *yaml.Node, hint, format string, args ...any) bool {
	d.At(Error, n, hint, format, args...)
	return false
}

// Fault reports a problem in bytes f.At to f.At+f.N of a scalar's value, and returns false.
func (d *Decoder) Fault(n *yaml.Node, prefix string, f Fault) bool {
	to := d.ValueOffsets(n)
	from := min(max(f.At, 0), len(n.Value))
	end := min(from+max(f.N, 0), len(n.Value))
	d.Report(f.Severity, to[from], to[end]-to[from], prefix+f.Msg, f.Hint)
	return false
}

// Finish attaches the source lines, with secrets masked, and returns the problems in file order.
func (d *Decoder) Finish() Problems {
	if len(d.Problems) > 0 {
		d.hideCredentialsOfURLs()
	}
	slices.SortFunc(d.secrets, func(a, b [2]int) int { return cmp.Or(b[0]-a[0], b[1]-a[1]) })
	src := d.src
	for _, s := range slices.Compact(d.secrets) { // one may be there twice, through an alias
		end := min(s[1], len(src)) // masking a part of it may have made the source shorter
		src = src[:s[0]] + letter.ReplaceAllString(src[s[0]:end], "*") + src[end:]
	}
	masked := NewSource(src)
	for i := range d.Problems {
		d.Problems[i].Source, d.Problems[i].shift = clip(masked.Line(d.Problems[i].Line), d.Problems[i].Col)
	}
	slices.SortStableFunc(d.Problems, func(a, b Problem) int { return cmp.Or(a.Line-b.Line, a.Col-b.Col) })
	if d.omitted > 0 {
		d.Problems = append(d.Problems, Problem{File: d.File, Severity: Note, Message: fmt.Sprintf("and %s more", Plural(d.omitted, "problem"))})
		d.omitted = 0
	}
	return d.Problems
}

var letter = regexp.MustCompile(`[^` + breakChars + `]`)

// clip shortens a very long line to the part around a column.
func clip(line string, col int) (part string, shift int) {
	const maxWidth = 200
	if len(line) <= maxWidth && utf8.ValidString(line) {
		return line, 0
	}
	r := []rune(line) // each byte that is not UTF-8 becomes U+FFFD, and columns count in the same way
	shift = min(max(col-maxWidth/2, 0), max(len(r)-maxWidth, 0))
	return string(r[shift:min(shift+maxWidth, len(r))]), shift
}

// withinLimits reports whether the tree stays within MaxDepth and MaxAliases. If not, it must not
// be read.
func (d *Decoder) withinLimits(root *yaml.Node) bool {
	const maxNodes = 4 * MaxFile // more than any file can have without aliases
	aliases, nodes := 0, 0
	var walk func(n *yaml.Node, depth int) bool
	walk = func(n *yaml.Node, depth int) bool {
		nodes++
		if n.Kind == yaml.AliasNode {
			aliases++
			if aliases > MaxAliases || nodes > maxNodes {
				return d.Errorf(n, "replace aliases with their values", "more than %d YAML aliases, including nested ones", MaxAliases)
			}
			n = n.Alias
		}
		if depthLimit := cmp.Or(d.Depth, MaxDepth); depth > depthLimit {
			return d.Errorf(n, "", "nested more than %d levels deep", depthLimit)
		}
		for _, c := range n.Content {
			if !walk(c, depth+1) {
				return false
			}
		}
		return true
	}
	return walk(root, 1)
}

// Deref resolves aliases.
func Deref(n *yaml.Node) *yaml.Node {
	for n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	return n
}

// Hide masks all values under a node wherever the source is shown.
func (d *Decoder) Hide(n *yaml.Node) {
	n = Deref(n)
	if n.Kind == yaml.ScalarNode {
		to := d.ValueOffsets(n)
		d.secrets = append(d.secrets, [2]int{to[0], to[len(to)-1]})
	}
	for _, c := range n.Content {
		d.Hide(c)
	}
}

// urlCredentials matches a URL. Its groups are the user with the password, and the query.
var urlCredentials = regexp.MustCompile(`https?://(?:([^/\s"'@]*)@)?[^\s"'?,]*(?:\?([^\s"',}]*))?`)

func (d *Decoder) hideCredentialsOfURLs() {
	for _, at := range urlCredentials.FindAllStringSubmatchIndex(d.src, -1) {
		for group := range slices.Chunk(at[2:], 2) {
			if group[0] >= 0 {
				d.secrets = append(d.secrets, [2]int(group))
			}
		}
	}
}

// AtPart reports a problem about one part of a key. If n is not a key with that part, it marks all
// of n.
func (d *Decoder) AtPart(s Severity, n *yaml.Node, part, hint, msg string) {
	m := regexp.MustCompile(`(?:^|[+ ])(` + regexp.QuoteMeta(part) + `)(?:$|[+ ])`).FindStringSubmatchIndex(n.Value)
	if m == nil {
		d.At(s, n, hint, "%s", msg)
		return
	}
	d.Fault(n, "", Fault{Severity: s, At: m[2], N: m[3] - m[2], Msg: msg, Hint: hint})
}
