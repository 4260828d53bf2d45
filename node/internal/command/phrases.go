package command

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
)

// This file puts records and lists into words.

// joinNotes joins the notes that are not empty.
func joinNotes(notes ...string) string {
	return strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")
}

// firstDistinct returns the distinct non-empty texts of a list. It replaces all after the fifth
// with "others", because more do not help in a sentence.
func firstDistinct[T any](list []T, text func(T) string) (texts []string) {
	for _, x := range list {
		t := text(x)
		if t == "" || slices.Contains(texts, t) {
			continue
		}
		if len(texts) == 5 {
			return append(texts, "others")
		}
		texts = append(texts, t)
	}
	return texts
}

// listOf joins the first distinct texts with commas.
func listOf(texts []string) string {
	return strings.Join(firstDistinct(texts, strings.TrimSpace), ", ")
}

// maxNotes bounds the notes of one kind.
const maxNotes = 5

// firstNotes returns the first distinct notes, and one that counts the rest.
func firstNotes(all []string) []string {
	var e adminapi.Effect
	e.Add(all...)
	if more := len(e.Notes) - maxNotes; more > 0 {
		return append(e.Notes[:maxNotes], fmt.Sprintf("%d more such notes are left out", more))
	}
	return e.Notes
}

const theDirectCheck = "the direct check"

func describeRule(l *transport.Limit) string {
	if overrides.IsDirect(l) {
		return theDirectCheck
	}
	return "rule " + strconv.Quote(l.Rule)
}

// describeOverride returns a text such as `9/1h for rule "search"`.
func describeOverride(r *overrides.Record) string {
	var texts []string
	for _, layer := range r.Layers() {
		texts = append(texts, slices.DeleteFunc(slices.Clone(layer.Limits), func(text string) bool { return slices.Contains(layer.Afterward, text) })...)
	}
	limits := strings.Join(texts, ", ")
	switch {
	case r.Policy == overrides.DirectPolicy:
		return limits + " for direct checks (--direct)"
	case r.Rule == "":
		return limits + " for all rules" + adminapi.OfRule(r.Policy, "")
	}
	return limits + " for rule" + adminapi.OfRule(r.Policy, r.Rule)
}

// describeInFull returns a text such as "the permanent override 20/1h (ann: contract)".
func describeInFull(r *overrides.Record) string {
	what := strings.TrimSpace(r.Kind + " " + strings.Join(r.Limits, ", "))
	if r.Kind == overrides.Shadow {
		what = "shadow mode"
	}
	text := "the permanent " + what
	if r.Expires > 0 {
		text = "the " + what + " until " + time.UnixMilli(r.Expires).UTC().Format("2006-01-02 15:04 UTC")
	}
	if who := strings.Trim(r.Author+": "+r.Reason, ": "); who != "" {
		text += " (" + who + ")"
	}
	return text
}

// removalCommand returns the command that removes an override.
func removalCommand(r *overrides.Record) string {
	text := "stint override remove " + shellWord(r.Key)
	if r.Policy == overrides.DirectPolicy {
		return text + " --direct"
	}
	if r.Policy != "" {
		text += " --policy " + shellWord(r.Policy)
	}
	if r.Rule != "" {
		text += " --rule " + shellWord(r.Rule)
	}
	return text
}

var plainWord = regexp.MustCompile(`^[\w=,.:@/+-]+$`)

// shellWord quotes a text for a POSIX shell. Callers choose their keys, and operators paste commands.
func shellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
