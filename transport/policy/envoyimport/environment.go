package envoyimport

import (
	"encoding/base64"
	"fmt"
	"regexp"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file works out the environment variables of a container, as far as the files show them.

// An environment has the variables of one container.
type environment struct {
	variables map[string]variable
	unread    []unreadSource
	files     []string // that describe the container or its variables
}

type variable struct {
	name  string
	at    field // where the container sets it. Never in a Secret, because a message shows the line.
	value string
	// whyUnknown completes the sentence "its value ...". It is "" if the value is known.
	whyUnknown string
}

// An unreadSource may set any variable that begins with its prefix.
type unreadSource struct {
	at       field
	what     string
	prefix   string
	hint     string
	severity yamlfile.Severity
}

func (e *environment) has(name string) bool {
	_, isSet := e.variables[name]
	return isSet
}

func (e *environment) set(v variable) { e.variables[v.name] = v }

var assignment = regexp.MustCompile(`\b([A-Z_]+)=`)

// environmentOf returns the environment of a container and its amendments.
func (d *deployment) environmentOf(parts []container) environment {
	e := environment{variables: map[string]variable{}}
	for _, c := range parts { // env takes precedence over every envFrom
		e.files = append(e.files, c.doc.File)
		for _, source := range c.child("env_from").items() {
			e.addEnvFrom(d, parts[0].namespace, source)
		}
	}
	for _, c := range parts {
		if c.isCompose {
			e.addCompose(c)
		}
		for _, item := range c.child("env").items() {
			e.addEnv(d, parts[0].namespace, item)
		}
		for _, word := range c.commandLine() {
			for _, match := range assignment.FindAllStringSubmatch(word.peek(), -1) {
				e.set(variable{name: match[1], at: word, whyUnknown: "is set by the container's command"})
			}
		}
	}
	return e
}

// open returns the values of a store, and whether the files have it.
func (e *environment) open(d *deployment, ref reference) (values map[string]string, ok bool) {
	s := d.store(ref)
	if s == nil {
		return nil, false
	}
	e.files = append(e.files, s.object.doc.File)
	values = map[string]string{}
	for _, entry := range s.object.child("data").entries() {
		value := entry.peek()
		if decoded, err := base64.StdEncoding.DecodeString(value); err == nil && s.kind == kindSecret {
			value = string(decoded)
		}
		values[entry.key.Value] = value
	}
	for _, entry := range s.object.child("string_data").entries() {
		values[entry.key.Value] = entry.peek()
	}
	return values, true
}

func (r reference) String() string { return r.kind + " " + yamlfile.Quote(r.name) }

// addEnvFrom adds an item of a Kubernetes container's envFrom.
func (e *environment) addEnvFrom(d *deployment, namespace string, source field) {
	kind, name := kindConfigMap, source.get("config_map_ref.name")
	if !name.exists() {
		kind, name = kindSecret, source.get("secret_ref.name")
	}
	if !name.exists() {
		return
	}
	ref, prefix := reference{kind, namespace, name.peek()}, source.child("prefix").peek()
	values, ok := e.open(d, ref)
	if !ok {
		severity := yamlfile.Warning
		if kind == kindSecret { // it usually has only the password of Redis
			severity = yamlfile.Note
		}
		e.unread = append(e.unread, unreadSource{at: name, what: ref.String(), prefix: prefix, hint: "also pass its manifest", severity: severity})
	}
	for key, value := range values {
		e.set(variable{name: prefix + key, at: name, value: value})
	}
}

var variableReference = regexp.MustCompile(`\$\((\w+)\)`)

// addEnv adds an item of a Kubernetes container's env.
func (e *environment) addEnv(d *deployment, namespace string, item field) {
	v := variable{name: item.child("name").peek(), at: item.child("name")}
	from := item.child("value_from")
	kind, selector := kindConfigMap, from.child("config_map_key_ref")
	if !selector.exists() {
		kind, selector = kindSecret, from.child("secret_key_ref")
	}
	switch {
	case selector.exists():
		ref, key := reference{kind, namespace, selector.child("name").peek()}, selector.child("key").peek()
		values, hasStore := e.open(d, ref)
		value, hasKey := values[key]
		switch {
		case hasKey:
			v.value = value
		case !hasStore:
			v.whyUnknown = fmt.Sprintf("is in %s, which is not in the input", ref)
		case selector.flag("optional"):
			return
		default:
			v.whyUnknown = fmt.Sprintf("is missing from %s", ref)
		}
	case from.exists():
		v.whyUnknown = "is set when the pod starts"
	default:
		v.value = item.child("value").peek()
		if match := variableReference.FindStringSubmatch(v.value); match != nil {
			other, isSet := e.variables[match[1]]
			if isSet && match[0] == v.value {
				v.value, v.whyUnknown = other.value, other.whyUnknown
			} else {
				v.whyUnknown = "depends on another variable"
			}
		}
	}
	e.set(v)
}

// addCompose adds the variables of a service of a Compose file.
func (e *environment) addCompose(c container) {
	for _, key := range []string{"extends", "env_file"} {
		if source := c.inherited(key); source.exists() {
			e.unread = append(e.unread, unreadSource{at: source, what: key, hint: "import the output of docker compose config", severity: yamlfile.Warning})
		}
	}
	add := func(at field, name, value string, hasValue bool) {
		v := variable{name: name, at: at, value: value}
		if !hasValue || strings.Contains(value, "$") {
			v.whyUnknown = "comes from the environment of Compose"
		}
		e.set(v)
	}
	variables := c.inherited("environment")
	for _, entry := range variables.mergedEntries() {
		add(entry, entry.key.Value, entry.peek(), entry.exists())
	}
	for _, item := range variables.items() {
		name, value, hasValue := strings.Cut(item.peek(), "=")
		add(item, name, value, hasValue)
	}
}
