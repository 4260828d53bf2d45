package inspect

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy"
)

// The compiled policies decide whether a part has changed. This file says how, in the words of their files.

const (
	maxFieldsShown = 6
	maxValueShown  = 120 // characters
)

// A document is a policy file, or one of its maps.
type document = map[string]any

func documentsOf(policies []*policy.Policy) map[string]document {
	all := map[string]document{}
	for _, p := range policies {
		var d document
		_ = yaml.Unmarshal([]byte(p.Source()), &d) // without it, a change only lacks its values
		all[p.Name] = d
	}
	return all
}

// describeChange returns the Detail of a part that both versions have.
func describeChange(name string, was, is part, oldFile, nextFile document) string {
	var changes, shown []string
	if was.summary != is.summary {
		changes = []string{was.summary + " -> " + is.summary}
		shown = []string{"limits", "key"}
	}
	switch kind, entry, _ := strings.Cut(name, " "); kind {
	case "rule", "attribute":
		old, _ := oldFile[kind+"s"].(document)
		next, _ := nextFile[kind+"s"].(document)
		changes = append(changes, changedFields("", old[entry], next[entry], shown...)...)
	case "exempt":
		changes = changedFields("", oldFile[kind], nextFile[kind])
	}
	if len(changes) == 0 { // the top-level settings, or a part that inherits one
		changes = changedFields("", oldFile, nextFile, "rules", "attributes", "exempt")
	}
	if more := len(changes) - maxFieldsShown; more > 0 {
		changes = append(changes[:maxFieldsShown], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(changes, "; ")
}

// changedFields returns texts such as "cost.default: 1 -> 5". It skips some fields of the outermost map.
func changedFields(path string, old, next any, skipped ...string) (changes []string) {
	oldMap, wasMap := old.(document)
	nextMap, isMap := next.(document)
	switch {
	case reflect.DeepEqual(old, next):
		return nil
	case !wasMap || !isMap:
		return []string{strings.TrimPrefix(path+": ", ": ") + showValue(old) + " -> " + showValue(next)}
	}
	names := slices.AppendSeq(slices.Collect(maps.Keys(oldMap)), maps.Keys(nextMap))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if !slices.Contains(skipped, name) {
			changes = append(changes, changedFields(strings.TrimPrefix(path+"."+name, "."), oldMap[name], nextMap[name])...)
		}
	}
	return changes
}

// urlWithSecrets matches a URL. All but its scheme and host may be secret, and the output of a push is often logged.
var urlWithSecrets = regexp.MustCompile(`(?s)(\w+://)(?:[^/?#]*@)?([^/?#\s]*).*`)

func showValue(value any) string {
	var node yaml.Node
	if value == nil || node.Encode(value) != nil {
		return "(not set)"
	}
	hideURLs(&node)
	node.Style = yaml.FlowStyle
	encoded, _ := yaml.Marshal(&node) // it has just been encoded
	text := []rune(strings.Join(strings.Fields(string(encoded)), " "))
	if len(text) > maxValueShown {
		return string(text[:maxValueShown]) + "…"
	}
	return string(text)
}

func hideURLs(node *yaml.Node) {
	node.Value = urlWithSecrets.ReplaceAllString(node.Value, "$1$2/…")
	for _, child := range node.Content {
		hideURLs(child)
	}
}
