package yamlfile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// This file suggests a known word for an unknown one. It tries the vocabulary of other limiters, then a known word with the same prefix, and then the smallest edit distance. A prefix outranks the distance: `fixed` is seven edits from fixed_window, but certainly means it.

// synonyms lists our words with their equivalents in other limiters, proxies and frameworks. A foreign word may be listed under several of ours, because only one of those is valid at any position in the file.
var synonyms = []struct{ ours, theirs string }{
	{"reset_unix", "epoch unix timestamp"},
	{"reset_time", "timestamp"},
	{"limits", "rate rate_limit ratelimits requests_per_unit quota"},
	{"limit", "quota"},
	{"match", "path paths route routes pattern url"},
	{"everyone", "all global everybody anybody total *"},
	{"ip", "ip_address remote_addr remote_address client_ip address"},
	{"shadow", "dry_run shadow_mode"},
	{"rules", "descriptors endpoints"},
	{"descriptor", "descriptors"},
	{"key", "by"},
	{"when", "condition if"},
	{"denied", "response on_denied"},
	{"status", "status_code code"},
	{"body", "content"},
	{"query", "param parameter"},
	{"current", "used count hits"},
	{"remaining", "left"},
	{"until", "expires valid_until"},
	{"secret_file", "secret_key"},
	{"failure_mode", "failure_mode_deny fail_open"},
	{"header", "requestheadername"},
	{"headers", "real_ip_header client_ip_headers"},
	{"trusted_proxies", "set_real_ip_from"},
	{"private", "private_ranges"},
	{"ignore_case", "case_insensitive"},
	{"token_bucket", "leaky_bucket gcra"},
	{"sliding_window", "rolling_window"},
	{"fixed_window", "fixed_window_counter"},
}

// Nearest returns the candidate that word probably stands for, or "".
func Nearest(word string, candidates []string) string {
	// A longer word is not a misspelling, and the comparison takes quadratic time.
	const maxWord = 64
	if word == "" || len(word) > maxWord {
		return ""
	}
	plain := func(s string) string { return strings.ReplaceAll(strings.ToLower(s), "-", "_") }
	w := plain(word)
	if i := slices.IndexFunc(candidates, func(c string) bool { return plain(c) == w }); i >= 0 {
		return candidates[i]
	}
	// A word such as reset_epoch may contain a synonym.
	for _, part := range append([]string{w}, strings.Split(w, "_")...) {
		for _, f := range synonyms {
			if slices.Contains(strings.Fields(f.theirs), part) && slices.Contains(candidates, f.ours) {
				return f.ours
			}
		}
	}
	// closest returns the candidate with the smallest distance below bound.
	closest := func(bound int, distance func(c string) int) (best string) {
		for _, c := range candidates {
			if d := distance(c); d < bound {
				best, bound = c, d
			}
		}
		return best
	}
	begins := func(long, short string) int { // the length of the prefix, or 0
		if len(short) >= 3 && strings.HasPrefix(long, short) {
			return len(short)
		}
		return 0
	}
	return cmp.Or(
		closest(maxWord, func(c string) int { return len(c) + maxWord*(1-min(begins(c, w), 1)) }),
		closest(max(1, len(w)/3)+1, func(c string) int { return editDistance(w, strings.ToLower(c)) }),
		closest(0, func(c string) int { return -begins(w, c) })) // such as limits_per_minute: a known word with something after it
}

// DidYouMean returns a hint for an unknown word: the nearest candidate, or "" if none is near.
func DidYouMean(word string, candidates []string) string {
	if n := Nearest(word, candidates); n != "" {
		return `did you mean "` + n + `"?`
	}
	return ""
}

// editDistance returns the number of insertions, deletions, substitutions and adjacent transpositions that turn a into b (optimal string alignment).
func editDistance(a, b string) int {
	d := make([][]int, len(a)+1)
	for i := range d {
		d[i] = make([]int, len(b)+1)
		for j := range d[i] {
			switch d[i][j] = i + j; {
			case i == 0 || j == 0:
			case a[i-1] == b[j-1]:
				d[i][j] = d[i-1][j-1]
			default:
				d[i][j] = 1 + min(d[i-1][j], d[i][j-1], d[i-1][j-1])
			}
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				d[i][j] = min(d[i][j], d[i-2][j-2]+1)
			}
		}
	}
	return d[len(a)][len(b)]
}

// Quote returns a text from the file for a message, shortened if it is long.
func Quote(s string) string {
	const maxLen = 80
	if len(s) <= maxLen {
		return strconv.Quote(s)
	}
	return strconv.Quote(strings.ToValidUTF8(s[:maxLen], "")) + "..."
}

// Printable replaces characters that could control the terminal.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '\t' || unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, s)
}

// TextsOf maps a list to strings.
func TextsOf[T any](list []T, text func(*T) string) []string {
	all := make([]string, len(list))
	for i := range list {
		all[i] = text(&list[i])
	}
	return all
}

func Join[T any](list []T, between string, text func(*T) string) string {
	return strings.Join(TextsOf(list, text), between)
}

func Plural(n int, word string) string {
	if n == 1 {
		return "1 " + word
	}
	return fmt.Sprintf("%d %ss", n, word)
}

func IsRuleName(s string) bool { return s == strings.ToLower(s) && IsAlnumOr(s, "-") }

// LikelyName suggests a valid name, such as code-search for `Code_Search`, or returns "". If the separator is _, the name must start with a letter.
func LikelyName(s, between string, maxLen int) string {
	name := strings.NewReplacer("_", between, " ", between, ".", between, "/", between).Replace(strings.ToLower(strings.TrimSpace(s)))
	if len(name) > maxLen || !IsRuleName(strings.ReplaceAll(name, "_", "-")) || (between == "_" && name[0] < 'a') {
		return ""
	}
	return name
}

// A Fault is a problem inside one scalar: the bytes At to At+N, what is wrong, and a suggested fix.
type Fault struct {
	At, N     int
	Msg, Hint string
	Severity  Severity
}

func IsDigit(c byte) bool { return c-'0' < 10 }

func IsAlnum(c byte) bool { return c-'0' < 10 || c|0x20-'a' < 26 }

var identifier = regexp.MustCompile(`^[\pL_][\pL\p{Nd}_]*$`)

func IsIdentifier(s string) bool { return identifier.MatchString(s) }

func IsASCII(s string) bool {
	return !strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf })
}

// PlainOrQuoted formats s as a YAML scalar that is also valid in flow style.
func PlainOrQuoted(s string) string {
	if IsAlnumOr(s, "_-./=") && IsAlnum(s[0]) && IsAlnum(s[len(s)-1]) && len(s) < 100 && !slices.Contains([]string{"null", "Null", "NULL"}, s) {
		return s
	}
	return strconv.QuoteToASCII(s)
}

// PlainList formats one string as a YAML scalar, and several as a flow list.
func PlainList(texts []string) string {
	list := Join(texts, ", ", func(s *string) string { return PlainOrQuoted(*s) })
	if len(texts) > 1 {
		return "[" + list + "]"
	}
	return list
}

// IsAlnumOr reports whether s is not empty and has only ASCII letters, digits and the characters in marks.
func IsAlnumOr(s, marks string) bool {
	isOther := func(r rune) bool { return r >= utf8.RuneSelf || (!IsAlnum(byte(r)) && !strings.ContainsRune(marks, r)) }
	return s != "" && !strings.ContainsFunc(s, isOther)
}

func Every[T any](list []T, is func(*T) bool) bool {
	for i := range list {
		if !is(&list[i]) {
			return false
		}
	}
	return true
}

// AppendUnique appends the elements that list does not contain yet.
func AppendUnique[T comparable](list []T, more ...T) []T {
	for _, one := range more {
		if !slices.Contains(list, one) {
			list = append(list, one)
		}
	}
	return list
}
