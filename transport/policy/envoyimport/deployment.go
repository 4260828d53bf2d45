package envoyimport

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// This file finds the containers that run envoyproxy/ratelimit.

// A deployment has what the files say about how the service runs.
type deployment struct {
	containers []container
	stores     []store
	helmValues []field // the top of each file of values
}

// A container is one of a Kubernetes pod, or a service of a Compose file.
type container struct {
	field
	// id is the same in a patch or an override file, which amends the container and has no image.
	id        string
	isCompose bool
	namespace string
	volumes   field // of its pod
}

// A store is a ConfigMap or a Secret.
type store struct {
	reference
	object  field
	domains []string // of the limits in it
}

// A reference names a store. Its namespace is "" if the manifest leaves that to kubectl.
type reference struct{ kind, namespace, name string }

const (
	kindConfigMap = "ConfigMap"
	kindSecret    = "Secret"
)

// addObject adds a Kubernetes object that holds the limits of these domains.
func (d *deployment) addObject(object field, domains []string) {
	ref := reference{object.child("kind").peek(), object.get("metadata.namespace").peek(), object.get("metadata.name").peek()}
	if ref.kind == kindConfigMap || ref.kind == kindSecret {
		d.stores = append(d.stores, store{ref, object, domains})
		return
	}
	for _, pod := range owners(object.child("spec"), "containers") {
		sidecars := slices.DeleteFunc(pod.child("init_containers").items(), func(c field) bool { return c.child("restart_policy").peek() != "Always" })
		for _, c := range append(pod.child("containers").items(), sidecars...) {
			id := path.Join(ref.kind, ref.name, c.child("name").peek())
			d.containers = append(d.containers, container{field: c, id: id, namespace: ref.namespace, volumes: pod.child("volumes")})
		}
	}
}

var composeKeys = []string{"version", "name", "include", "services", "networks", "volumes", "configs", "secrets", "models"}

func isCompose(top field) bool {
	isForeign := func(f field) bool {
		return !slices.Contains(composeKeys, f.key.Value) && !strings.HasPrefix(f.key.Value, "x-")
	}
	return len(top.child("services").entries()) > 0 && !slices.ContainsFunc(top.entries(), isForeign)
}

func (d *deployment) addCompose(top field) {
	for _, service := range top.child("services").entries() {
		d.containers = append(d.containers, container{field: service, id: service.key.Value, isCompose: true})
	}
}

func (d *deployment) addHelmValues(top field) { d.helmValues = append(d.helmValues, top) }

// store returns the store that a reference names, or nil.
func (d *deployment) store(ref reference) *store {
	var found *store
	for i := range d.stores {
		s := &d.stores[i]
		if s.reference == ref {
			return s
		}
		if s.kind == ref.kind && s.name == ref.name && (s.namespace == "" || ref.namespace == "") {
			found = s
		}
	}
	return found
}

// ownVariables show that a container runs the service. Other programs also have a SHADOW_MODE.
var ownVariables = []string{"RUNTIME_SUBDIRECTORY", "RUNTIME_WATCH_ROOT", "REDIS_SOCKET_TYPE", "USE_CALENDAR_MONTH_RATE_LIMIT"}

// services returns the environment of each container that runs the service for a domain, or for any if that is "".
//
// Other containers may share the service's variables. So these identify it only if no image or command does.
func (d *deployment) services(domain string) []environment {
	var byProgram, byVariables []environment
	isProgramKnown := false
	for _, parts := range d.amendedContainers() {
		runsService := slices.ContainsFunc(parts, container.runsService)
		isProgramKnown = isProgramKnown || runsService
		if mounted := d.domainsOf(parts[0]); domain != "" && len(mounted) > 0 && !slices.Contains(mounted, domain) {
			continue
		}
		if env := d.environmentOf(parts); runsService {
			byProgram = append(byProgram, env)
		} else if slices.ContainsFunc(ownVariables, env.has) {
			byVariables = append(byVariables, env)
		}
	}
	if isProgramKnown {
		return byProgram
	}
	return byVariables
}

// amendedContainers returns each container, followed by those that amend it.
func (d *deployment) amendedContainers() (all [][]container) {
	isPatch := func(c container) bool { return !c.inherited("image").exists() }
	for _, c := range d.containers {
		if !isPatch(c) {
			all = append(all, []container{c})
		}
	}
	for _, patch := range d.containers {
		if !isPatch(patch) {
			continue
		}
		if i := slices.IndexFunc(all, func(parts []container) bool { return parts[0].id == patch.id }); i >= 0 {
			all[i] = append(all[i], patch)
		} else {
			all = append(all, []container{patch})
		}
	}
	return all
}

var (
	// serviceImage also matches copies in other registries, such as mirror.example/envoy-ratelimit:v1.
	serviceImage   = regexp.MustCompile(`(?:^|/)(?:envoy(?:proxy)?[-_])?ratelimit(?:[:@][^/]*)?$`)
	serviceCommand = regexp.MustCompile(`(?:^|\s)\S*/bin/ratelimit(?:\s|$)`)
)

func (c container) runsService() bool {
	return serviceImage.MatchString(c.inherited("image").peek()) ||
		slices.ContainsFunc(c.commandLine(), func(word field) bool { return serviceCommand.MatchString(word.peek()) })
}

func (c container) commandLine() []field {
	return slices.Concat(c.inherited("entrypoint").oneOrMore(), c.inherited("command").oneOrMore(), c.inherited("args").oneOrMore())
}

// domainsOf returns the domains of the limits that a container's pod mounts.
func (d *deployment) domainsOf(c container) (domains []string) {
	add := func(kind string, name field) {
		if s := d.store(reference{kind, c.namespace, name.peek()}); s != nil {
			domains = append(domains, s.domains...)
		}
	}
	for _, volume := range owners(c.volumes, "config_map") {
		add(kindConfigMap, volume.get("config_map.name"))
	}
	for _, volume := range owners(c.volumes, "secret") {
		add(kindSecret, volume.get("secret.secret_name"))
		add(kindSecret, volume.get("secret.name")) // in a projected volume
	}
	return domains
}

// helmVariables returns what may be a setting of the service in the values of a Helm chart. Only the chart's templates
// know what a value does, so none is imported.
func helmVariables(f field) (found []variable) {
	if isLimits(f.node) {
		return nil
	}
	for _, child := range f.children() {
		image := cmp.Or(child.child("image").peek(), child.get("image.repository").peek())
		switch {
		case !child.exists():
		case image != "" && !serviceImage.MatchString(image): // another container
		case child.node.Kind == yaml.ScalarNode:
			found = append(found, variable{name: child.key.Value, at: child, value: child.peek()})
		case child.child("value").exists() || child.child("value_from").exists():
			found = append(found, variable{name: child.child("name").peek(), at: child.child("name"), value: child.child("value").peek()})
		default:
			found = append(found, helmVariables(child)...)
		}
	}
	return found
}

// oneOrMore returns the items of a list, or else the field itself if it exists.
func (f field) oneOrMore() []field {
	if f.exists() && f.node.Kind != yaml.SequenceNode {
		return []field{f}
	}
	return f.items()
}

// mergedEntries returns the entries of a map, with those that it merges by <<. Of two with one name, the later one applies.
func (f field) mergedEntries() []field {
	var merged, own []field
	for _, entry := range f.entries() {
		if entry.key.Value != "<<" {
			own = append(own, entry)
			continue
		}
		for _, base := range slices.Backward(entry.oneOrMore()) {
			merged = append(merged, base.mergedEntries()...)
		}
	}
	return append(merged, own...)
}

// inherited is child for a map that may merge others, as is common in Compose files.
func (f field) inherited(name string) field {
	for _, entry := range slices.Backward(f.mergedEntries()) {
		if entry.name() == name {
			return entry
		}
	}
	return field{doc: f.doc, key: f.key}
}
