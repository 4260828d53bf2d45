package tablefile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// yamlAsJSON converts each document of a YAML file, so that one reader knows the shapes of tables.
// Scalars become strings, which keeps 007 and 1.10 as they are written.
func yamlAsJSON(text string, budget *Budget) ([]json.RawMessage, error) {
	if err := budget.Take(YAMLBytes(text) + longCopies*longestLine(text)); err != nil {
		return nil, fmt.Errorf("%w (CSV and JSON need much less than YAML)", err)
	}
	var values []json.RawMessage
	c := converter{limit: 4*len(text) + 1<<20}
	for in := yaml.NewDecoder(strings.NewReader(text)); ; {
		var document yaml.Node
		if err := in.Decode(&document); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, quoting("the file is neither valid JSON nor valid YAML", ": %w", err)
		}
		if len(document.Content) == 0 || yamlfile.IsNull(yamlfile.Deref(document.Content[0])) {
			continue
		}
		switch root := yamlfile.Deref(document.Content[0]); {
		case root.Kind == yaml.ScalarNode:
			return nil, ErrShape
		case !c.write(root, 0):
			return nil, errors.New("the file is nested too deeply, or its aliases expand too much")
		}
		values = append(values, c.out)
		c = converter{limit: c.limit - len(c.out)}
	}
	if values == nil {
		values = append(values, json.RawMessage("[]"))
	}
	return values, nil
}

type converter struct {
	out   []byte
	limit int
}

func (c *converter) write(n *yaml.Node, depth int) bool {
	const maxDepth = 32
	n = yamlfile.Deref(n)
	switch {
	case depth > maxDepth || len(c.out) > c.limit:
		return false
	case yamlfile.IsNull(n):
		c.out = append(c.out, "null"...)
		return true
	case n.Kind == yaml.ScalarNode:
		c.out = transport.AppendJSONString(c.out, n.Value)
		return true
	}
	brackets, step := "[]", 1
	if n.Kind == yaml.MappingNode {
		brackets, step = "{}", 2
	}
	c.out = append(c.out, brackets[0])
	for i := 0; i < len(n.Content); i += step {
		if i > 0 {
			c.out = append(c.out, ',')
		}
		if n.Kind == yaml.MappingNode {
			c.out = append(transport.AppendJSONString(c.out, yamlfile.Deref(n.Content[i]).Value), ':')
		}
		if !c.write(n.Content[i+step-1], depth+1) {
			return false
		}
	}
	c.out = append(c.out, brackets[1])
	return true
}
