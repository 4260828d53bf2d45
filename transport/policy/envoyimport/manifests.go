package envoyimport

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

// This file finds the configurations in the files in which people keep them: Kubernetes manifests,
// lists of them as kubectl prints them, Compose files, and the values of a Helm chart.

// A configuration is one of envoyproxy/ratelimit or of Envoy. Its decoder has the text around it, so
// that problems have their lines in the user's file.
type configuration struct {
	*yamlfile.Decoder
	root *yaml.Node
}

func (c configuration) domain() string {
	if domain := yamlfile.ValueOf(c.root, "domain"); domain != nil {
		return domain.Value
	}
	return ""
}

// A search collects the configurations of all files.
type search struct {
	found    []configuration
	decoders []*yamlfile.Decoder // all that may have problems

	deployment deployment
	// withoutLimits are the files of manifests in which no configuration was found.
	withoutLimits []manifestFile
}

type manifestFile struct {
	last  configuration // its last document
	kinds []string
}

func (s *search) open(name, text string) configuration {
	d := &yamlfile.Decoder{File: name, Depth: maxDepth, SkipNull: true}
	s.decoders = append(s.decoders, d)
	return configuration{d, d.Open([]byte(text), "configuration of envoyproxy/ratelimit")}
}

var (
	documentStart = regexp.MustCompile(`(?m)^---(?:[ \t]+#.*|[ \t]*)\r?$`)
	content       = regexp.MustCompile(`(?m)^\s*[^#\s]`)
	helmTemplate  = regexp.MustCompile(`\{\{-? *(?:\.|\$|if |include |range |toYaml )`)
)

// documents splits a file. Each document keeps its line numbers.
func documents(text string) (all []string) {
	if len(text) > yamlfile.MaxFile {
		return []string{text}
	}
	lines := 0
	for _, part := range documentStart.Split(text, -1) {
		if content.MatchString(part) {
			all = append(all, strings.Repeat("\n", lines)+part)
		}
		lines += strings.Count(part, "\n")
	}
	if all == nil {
		return []string{text}
	}
	return all
}

func (s *search) file(f yamlfile.File) {
	text := string(textfile.Decode(f.Src))
	known := len(s.found)
	var kinds []string
	var last configuration
	for _, part := range documents(text) {
		last = s.open(f.Name, part)
		if last.root == nil {
			if helmTemplate.MatchString(part) {
				last.Problems[0].Hint = "this is a Helm template; import the output of helm template"
			}
			return
		}
		top := newDocument(last.Decoder, last.root).top()
		kind := yamlfile.ValueOf(last.root, "kind")
		if kind != nil && yamlfile.ValueOf(last.root, "apiVersion") != nil {
			kinds = yamlfile.AppendUnique(kinds, kind.Value)
			s.manifest(last, top, part)
		} else if isCompose(top) {
			kinds = yamlfile.AppendUnique(kinds, "Compose file")
			s.deployment.addCompose(top)
			s.inside(last, last.root, part)
		} else if !isConfiguration(last.root) && s.inside(last, last.root, part) {
			s.deployment.addHelmValues(top)
		} else {
			if key, path := findDescriptors(last.root); key != nil && isPartOfValues(last.root, path) {
				// The key may be that of an inner list, so its path would be a wrong advice.
				last.Errorf(key, "or copy the outermost list of descriptors into a file with the two keys domain and descriptors",
					"the limits are a part of this file: import the ConfigMap in the output of helm template")
				return
			}
			s.found = append(s.found, last) // if it is none, reading it says what is wrong
		}
	}
	if len(s.found) == known && !slices.Contains(kinds, "EnvoyFilter") {
		s.withoutLimits = append(s.withoutLimits, manifestFile{last, kinds})
	}
}

// manifest searches a Kubernetes object, or each one of a list.
func (s *search) manifest(doc configuration, object field, text string) {
	if strings.HasSuffix(object.child("kind").peek(), "List") {
		for _, item := range object.child("items").items() {
			s.manifest(doc, item, text)
		}
		return
	}
	known := len(s.found)
	s.inside(doc, object.node, text)
	var domains []string
	for _, c := range s.found[known:] {
		if c.domain() != "" {
			domains = append(domains, c.domain())
		}
	}
	s.deployment.addObject(object, domains)
}

// reportUselessFiles warns about the manifests that have neither limits nor settings for them.
func (s *search) reportUselessFiles(services []environment) {
	for _, f := range s.withoutLimits {
		hasSettings := slices.ContainsFunc(services, func(e environment) bool { return slices.Contains(e.files, f.last.File) })
		if hasSettings && len(s.found) > 0 {
			continue
		}
		f.last.At(yamlfile.Warning, yamlfile.FirstOf(f.last.root), "import the ConfigMap that the rate limit service mounts, with its domain and descriptors",
			"no configuration of envoyproxy/ratelimit or Envoy is in these manifests: %s", yamlfile.Printable(strings.Join(f.kinds, ", ")))
	}
}

// findDescriptors returns the first key "descriptors" that is in no other, with its path.
func findDescriptors(n *yaml.Node) (key *yaml.Node, path string) {
	for i, child := range n.Content {
		isKey := n.Kind == yaml.MappingNode && i%2 == 0
		if isKey && child.Value == "descriptors" {
			return child, child.Value
		}
		if key, path := findDescriptors(child); key != nil && n.Kind == yaml.MappingNode {
			return key, n.Content[i-i%2].Value + "." + path
		} else if key != nil {
			return key, fmt.Sprint(i, ".", path)
		}
	}
	return nil, ""
}

// isPartOfValues reports whether the descriptors at a path stand among other settings, as in the values of a Helm chart.
// A misspelled key beside them is no such setting, and gets its own error.
func isPartOfValues(root *yaml.Node, path string) bool {
	if isEnvoyConfig(newDocument(nil, root).top()) {
		return false
	}
	has := func(key string) bool { return yamlfile.ValueOf(root, key) != nil }
	return !has("descriptors") || (path == "descriptors" && slices.ContainsFunc([]string{"image", "replicaCount", "replicas", "redis"}, has))
}

func isLimits(n *yaml.Node) bool {
	return yamlfile.ValueOf(n, "domain") != nil && yamlfile.ValueOf(n, "descriptors") != nil
}

func isConfiguration(n *yaml.Node) bool {
	return isLimits(n) || isEnvoyConfig(newDocument(nil, n).top())
}

// inside finds the configurations below a node, and reports whether there are any.
func (s *search) inside(doc configuration, n *yaml.Node, text string) (found bool) {
	n = yamlfile.Deref(n)
	if kind := yamlfile.ValueOf(n, "kind"); kind != nil && kind.Value == "EnvoyFilter" {
		doc.At(yamlfile.Note, kind, "keep it, and point its rate limit service at Stint", "an EnvoyFilter is not imported, so the rules match its descriptors")
		return false
	}
	if spec, kind := yamlfile.ValueOf(n, "spec"), yamlfile.ValueOf(n, "kind"); spec != nil && kind != nil && yamlfile.ValueOf(spec, "rateLimit") != nil {
		doc.At(yamlfile.Warning, kind, "add its limits to the policy by hand", "the rateLimit of this %s is not imported", yamlfile.Printable(kind.Value))
		return false
	}
	if isLimits(n) {
		s.found = append(s.found, configuration{doc.Decoder, n})
		return true
	}
	for i, child := range n.Content {
		key := child
		if n.Kind == yaml.MappingNode {
			key = n.Content[i-i%2]
		}
		switch child = yamlfile.Deref(child); {
		case n.Kind == yaml.MappingNode && (i%2 == 0 || key.Value == "metadata"): // an annotation repeats the whole manifest
		case child.Kind == yaml.ScalarNode:
			found = s.inText(doc, key, child, text) || found
		default:
			found = s.inside(doc, child, text) || found
		}
	}
	return found
}

var configurationWord = regexp.MustCompile(`(?m)(?:^\s*|["{,]\s*)(?:descriptors|virtual_?[hH]osts|http_?[fF]ilters)"?\s*:`)

// inText reads a string that holds a configuration, as in a ConfigMap, or in base64 as in a Secret.
func (s *search) inText(doc configuration, key, value *yaml.Node, around string) bool {
	text := value.Value
	if decoded, err := base64.StdEncoding.DecodeString(text); err == nil {
		text = string(decoded)
	}
	if !configurationWord.MatchString(text) {
		return false
	}
	name := fmt.Sprintf("%s (%s at line %d)", doc.File, yamlfile.Printable(key.Value), key.Line)
	if text == value.Value && value.Style&yaml.LiteralStyle != 0 {
		name, text = doc.File, blockAt(around, value)
	}
	for _, part := range documents(text) {
		if inner := s.open(name, part); inner.root != nil {
			s.found = append(s.found, inner)
		}
	}
	return true
}

// blockAt returns the lines of a block scalar where they stand in the text, and blanks all before.
func blockAt(text string, value *yaml.Node) string {
	source := yamlfile.NewSource(text)
	lines := make([]string, value.Line)
	for i, line := range strings.Split(strings.TrimRight(value.Value, "\n"), "\n") {
		if !documentStart.MatchString(line) { // it must not be indented
			line = source.Line(value.Line + 1 + i)
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

// ofDomain leaves out the limits of other domains. It returns the domains that there are.
func (s *search) ofDomain(domain string) (all []string) {
	s.found = slices.DeleteFunc(s.found, func(c configuration) bool {
		if c.domain() == "" {
			return false
		}
		all = yamlfile.AppendUnique(all, c.domain())
		return domain != "" && c.domain() != domain
	})
	return all
}
