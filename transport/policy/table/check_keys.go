package table

import (
	"net/netip"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file recognizes keys that are unlikely to match any request, such as those that a spreadsheet has damaged.

// isSpecial has the bytes that an ordinary key lacks.
var isSpecial = func() (set [256]bool) {
	for c := range set {
		set[c] = c <= ' ' || c > '~' || strings.ContainsRune(`*:/'=[#+`, rune(c))
	}
	return set
}()

// isOrdinaryKey reports whether a key has none of the problems below. It spares most keys their patterns.
func isOrdinaryKey(key string) bool {
	if key == "" {
		return false
	}
	for i := range len(key) {
		if isSpecial[key[i]] {
			return false
		}
	}
	isNumberOrDate := key[0] >= '0' && key[0] <= '9' && (strings.ContainsAny(key, ".,-") || strings.HasSuffix(key, "00"))
	return !isNumberOrDate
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

// otherHash matches bytes as PostgreSQL writes them, and the hashes of password libraries.
var otherHash = regexp.MustCompile(`^\\+x[[:xdigit:]]+$|^\$(?:2[aby]|argon2\w*)\$|^(?:pbkdf2_\w+|sha512)\$`)

func isOtherHash(key string) bool {
	return (strings.HasPrefix(key, `\`) || strings.Contains(key, "$")) && otherHash.MatchString(key)
}

// keyProblem explains why a key is unlikely to match any request. It returns "" for an ordinary key.
func (c *columnReader) keyProblem(key string, secret bool) (problem, hint string) {
	isInvisible := func(r rune) bool { return unicode.IsControl(r) || yamlfile.IsInvisible(r) || r == utf8.RuneError }
	if isOrdinaryKey(key) {
		return "", ""
	}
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
	case tablefile.IsFormulaError(key):
		return "is a spreadsheet error", "repair the formula and export the sheet again"
	case secret && strings.HasPrefix(strings.ToLower(key), caller.HashPrefix):
		return "is not a complete hash", "write sha256: and 16 or 64 hex digits"
	case strings.ContainsFunc(key, isInvisible):
		return "contains an invisible or damaged character", "type the key again"
	case !norm.NFC.IsNormalString(key):
		return "has an accent as a separate character", "add lower: true to the attribute, which accepts both forms"
	}
	return "", ""
}
