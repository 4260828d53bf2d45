package policycmd

import (
	"fmt"
	"strings"
)

// attributesOf parses the values of --attribute. It returns nil if there are none.
func attributesOf(values []string) (map[string]string, error) {
	var attributes map[string]string
	for _, text := range values {
		name, value, found := strings.Cut(text, "=")
		if !found || name == "" {
			return nil, fmt.Errorf("--attribute %q: want NAME=VALUE, such as user=42", text)
		}
		if _, isRepeated := attributes[name]; isRepeated {
			return nil, fmt.Errorf("--attribute %q: %s already has a value", text, name)
		}
		if attributes == nil {
			attributes = map[string]string{}
		}
		attributes[name] = value
	}
	return attributes, nil
}
