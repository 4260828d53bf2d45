package callers

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
	"unique"

	"golang.org/x/text/unicode/norm"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/internal/engine/table"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// This file indexes the rows of a table by key, and warns of rows that cannot match any caller.

// readRows fills the rows of a source and their index.
func (c *tableColumn) readRows(s *request.Source) {
	by := &c.d.Callers.Attributes[s.Attribute]
	s.Rows = make(map[string]string, len(c.Rows))
	s.Index = new(request.RowIndex)
	first := make(map[string]int, len(c.Rows))
	c.entries = make([]tableEntry, 0, len(c.Rows))
	c.file.Comments = 0
	for i, row := range c.Rows {
		if !c.isData(row) {
			continue
		}
		if i == len(c.Rows)-1 && totalLabel.MatchString(row.Cell(c.key)) {
			c.report(yamlfile.Warning, row, c.key, "remove the row of totals", "the last row looks like a total, not a caller")
			if by.IsNetwork() {
				continue
			}
		}
		var key string
		if by.IsNetwork() {
			key = c.networkKey(row, by.Sizes, s.Index)
		} else {
			key = c.textKey(row, s.Attribute, s.Index)
		}
		if key == "" {
			continue
		}
		value := unique.Make(c.valueOf(row)).Value() // many rows share a value
		if before, twice := first[key]; twice {
			if s.Rows[key] != value {
				c.report(yamlfile.Error, row, c.key, "remove one of the rows",
					"row %d has the same %s and a different %s", before, by.Name, c.Header.Cell(c.value))
			}
			continue
		}
		key = strings.Clone(key) // a cell would keep the whole file in memory
		first[key] = row.Number
		s.Rows[key] = value
		c.entries = append(c.entries, tableEntry{row, key})
	}
}

var totalLabel = regexp.MustCompile(`^(?i:(?:grand )?totals?|sum|summe|gesamt|totale|totaal|合计|合計):?$`)

// isData reports whether a row describes a caller, and reports rows that do not fit the header.
func (c *tableColumn) isData(row table.Row) bool {
	key, width := row.Cell(c.key), c.Header.Width()
	switch {
	case row.Comment:
		c.file.Comments++
		if len(row.Cells) >= max(width, 2) && key != "" && !strings.HasPrefix(row.Cells[0], "# ") {
			c.report(yamlfile.Warning, row, wholeRow, "put the first cell in quotes to use the row, or a space after # to keep it as a comment",
				"the row starts with #, so it is skipped as a comment")
		}
		return false
	case slices.Equal(row.Cells, c.Header.Cells): // two exports were concatenated
		return false
	case c.Separator != 0 && row.Width() > len(c.Header.Cells):
		c.report(yamlfile.Error, row, wholeRow, "put cells that contain the separator in quotes",
			"the row has %d cells, but the header has %d", row.Width(), len(c.Header.Cells))
		return false
	case len(row.Cells) < width:
		c.report(yamlfile.Warning, row, wholeRow, "add the missing cells, or start the line with # if it is a comment",
			"the row has %s, but the header has %d", yamlfile.Plural(len(row.Cells), "cell"), width)
		return key != "" && len(row.Cells) > c.value
	case key == "" && c.valueOf(row) != "":
		c.report(yamlfile.Warning, row, c.key, "fill in the cell, or remove the row", "the cell is empty, so the row matches nobody")
	}
	return key != ""
}

// checkNetworkShape warns of single addresses that seem to stand for networks.
func (c *tableColumn) checkNetworkShape() {
	doubt := c.Doubt
	if name := c.NetworkColumn(c.key); name != "" {
		doubt = "the column " + yamlfile.Quote(name) + " is ignored, so each row matches only one address"
	}
	message := "table " + yamlfile.Quote(c.file.Name) + ": " + yamlfile.Printable(doubt)
	if doubt != "" && !c.file.reported[message] {
		c.file.reported[message] = true
		c.d.At(yamlfile.Warning, c.at, "write each network as in 203.0.113.0/24, and a single address as in 203.0.113.7/32", "%s", message)
	}
}

// networkKey returns the key of a row for an address or a network, or "" if the cell is neither. An
// address without a prefix length stands for the caller that has it, such as its /64.
func (c *tableColumn) networkKey(row table.Row, sizes request.PrefixLengths, index *request.RowIndex) string {
	cell := row.Cell(c.key)
	network, ok := parseLooseNetwork(cell)
	if !ok {
		c.report(yamlfile.Error, row, c.key, "write 203.0.113.7 or 203.0.113.0/24", "%s is not an address", yamlfile.Quote(cell))
		return ""
	}
	if caller.ParseAddr(cell).IsValid() {
		network = sizes.Network(network.Addr())
	}
	network = network.Masked()
	if network.Bits() != sizes.Of(network.Addr()) {
		index.AddLength(network)
	}
	return string(request.AppendNetwork(nil, network))
}

var bareHash = regexp.MustCompile(`^[0-9a-fA-F]{64}$`)

// textKey returns the key of a row in the form in which requests have the attribute.
func (c *tableColumn) textKey(row table.Row, attribute int, index *request.RowIndex) string {
	cell, secret := row.Cell(c.key), c.d.Callers.Attributes[attribute].Secret
	if hash := shortHash(cell); secret && hash != "" {
		index.HasHashes = true
		return hash
	}
	if first, second, ok := cutHashPair(cell); secret && ok {
		index.AddAlias(strings.Clone(second), strings.Clone(first))
		return first
	}
	key := c.d.normalizeCase(attribute, cell)
	if secret && bareHash.MatchString(cell) { // both API keys and the output of sha256sum look like this
		index.AddAlias(shortHash(HashPrefix+cell), strings.Clone(key))
		return key
	}
	if problem, hint := c.keyProblem(key, secret); problem != "" {
		shown := yamlfile.Quote(cell)
		if secret {
			shown = "the secret"
		}
		c.report(yamlfile.Warning, row, c.key, hint, "%s %s, so the row may match nobody", shown, problem)
	}
	return key
}

const formatAsText = "format the column as text, enter the keys again and export the sheet"

// damagedKeys are the traces that spreadsheets and other notations leave in a key.
var damagedKeys = []struct {
	form          *regexp.Regexp
	problem, hint string
}{
	{regexp.MustCompile(`^\d(?:[.,]\d+)?[eE]\+\d+$`), "is a number that a spreadsheet has rounded", formatAsText},
	{regexp.MustCompile(`^[1-9]\d{13}[1-9]00+$`), "has only zeros after the 15 digits that a spreadsheet keeps", formatAsText},
	{regexp.MustCompile(`^\d+[.,]00?$|^\d{1,3}(?:[,.'’\x{a0}\x{202f} ]\d{3})+$`), "is formatted as a number", formatAsText},
	{regexp.MustCompile(`^\d{1,2}-[A-Z][a-z]{2}(?:-\d\d)?$|^\d{1,2}/\d{1,2}/\d{2,4}$`), "is formatted as a date", formatAsText},
	{regexp.MustCompile(`^['=“‘]`), "starts with a quote or a formula", "remove it: keys are compared literally"},
	{regexp.MustCompile(`^\[".*\]$`), "is a list", "export one row for each key"},
	{regexp.MustCompile(`\*`), "contains *, which is not a wildcard in a table", "list each caller, or use the pattern in `when`"},
}

// keyProblem explains why a key is unlikely to match any request. It returns "" for an ordinary key.
func (c *tableColumn) keyProblem(key string, secret bool) (problem, hint string) {
	isInvisible := func(r rune) bool { return unicode.IsControl(r) || yamlfile.IsInvisible(r) || r == utf8.RuneError }
	if _, err := netip.ParseAddr(key); err == nil {
		return "", ""
	}
	if _, err := netip.ParsePrefix(key); err == nil {
		return "is a network, but the attribute is compared as text", "look up the row by ip"
	}
	for _, damage := range damagedKeys {
		if damage.form.MatchString(key) {
			return damage.problem, damage.hint
		}
	}
	switch {
	case table.IsFormulaError(key):
		return "is a spreadsheet error", "repair the formula and export the sheet again"
	case secret && strings.HasPrefix(strings.ToLower(key), HashPrefix):
		return "is not a complete hash", "write sha256: and 16 or 64 hex digits"
	case strings.ContainsFunc(key, isInvisible):
		return "contains an invisible or damaged character", "type the key again"
	case c.file.content.GuessedEncoding && utf8.RuneCountInString(key) < len(key):
		return "was read as Windows-1252, which is a guess", "save the file as CSV UTF-8"
	case !norm.NFC.IsNormalString(key):
		return "has an accent as a separate character", "add lower: true to the attribute, which accepts both forms"
	}
	return "", ""
}
