package policyset

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// This file combines the node's own policies with the pushed ones.

// An activeSet is the policies that apply. It is immutable.
type activeSet struct {
	all, defaults, ofProxy []*policy.Policy
	// pushed has those that do not come from the node's own files, by name.
	pushed  map[string]pushedPolicy
	running pushes.Running
}

// A pushedPolicy is a version that this node has loaded.
type pushedPolicy struct {
	policy  *policy.Policy
	version *pushes.Version
}

// All returns the active policies.
func (s *Set) All() []*policy.Policy { return s.active.Load().all }

// Defaults returns those for requests that name none. See pushes.Heads.DefaultsAt.
func (s *Set) Defaults() []*policy.Policy { return s.active.Load().defaults }

// OfProxy returns those that the node's proxy applies.
func (s *Set) OfProxy() []*policy.Policy { return s.active.Load().ofProxy }

// DefaultNames names Defaults and OfProxy.
func (s *Set) DefaultNames() (defaults, ofProxy []string) {
	a := s.active.Load()
	return namesOf(a.defaults), namesOf(a.ofProxy)
}

// PushOf returns the number of the push that an active policy comes from, or 0 for the node's own files.
func (s *Set) PushOf(name string) int64 {
	if p, isPushed := s.active.Load().pushed[name]; isPushed {
		return p.version.Push
	}
	return 0
}

// Running says which policies are active.
func (s *Set) Running() pushes.Running { return s.active.Load().running }

// apply activates the node's own policies and the pushed ones. If a push cannot be loaded, the active version of its
// policy stays. Unless mustRead is set, a policy whose version has not changed is not read again. The caller holds s.mu.
func (s *Set) apply(mustRead bool) {
	was := s.active.Load()
	pushed := map[string]pushedPolicy{}
	var fresh []*policy.Policy
	refused := ""
	if awaited := s.pushes.Awaited; len(awaited) > 0 {
		refused = fmt.Sprintf("push %d: its files have not arrived", awaited[0])
	}
	for _, v := range s.pushes.Versions {
		if v.State != pushes.Pushed {
			continue
		}
		loaded, isLoaded := was.pushed[v.Policy]
		if isLoaded {
			pushed[v.Policy] = loaded
		}
		if isLoaded && !mustRead && loaded.version.Step == v.Step {
			continue
		}
		policies, err := s.readVersion(v)
		if err != nil {
			refused = fmt.Sprintf("push %d: %v", v.Push, err)
			s.log.Error("cannot apply pushed policies", "push", v.Push, "error", err, "policies", s.Names(),
				"hint", "the previous policies stay active")
			continue
		}
		pushed[v.Policy], fresh = pushedPolicy{policies[0], v}, append(fresh, policies[0])
	}
	if refused != "" && s.pushes.Whole != nil { // without it, no policy would be left
		kept := *was
		kept.running.Refused = refused
		s.active.Store(&kept)
		return
	}
	_ = s.prepareTables(context.Background(), fresh, true, followTableTimeout) // health reports what it lacks
	next := s.combine(&s.pushes.Heads, pushed)
	next.running.Refused = refused
	own, _ := next.bySource()
	_ = s.prepareTables(context.Background(), without(own, was.all), false, followTableTimeout)
	s.use(next)
	if len(pushed) == 0 {
		s.log.Info("local policies are active", "policies", s.Names(), "default", namesOf(next.defaults))
		return
	}
	s.log.Info("pushed policies are active", "push", next.running.Push, "policies", s.Names(), "default", namesOf(next.defaults),
		"hint", "they replace this node's policies of the same names; see stint policy list")
}

func (s *Set) readVersion(v *pushes.Version) ([]*policy.Policy, error) {
	files, err := s.pushes.FilesOf(v)
	if err != nil {
		return nil, err
	}
	return s.readPushed(files, 0)
}

// combine returns what is active with some pushed policies. The caller holds s.mu.
func (s *Set) combine(heads *pushes.Heads, pushed map[string]pushedPolicy) *activeSet {
	a := &activeSet{pushed: pushed}
	for _, name := range heads.ActiveAt(s.Node()) {
		if p, isPushed := pushed[name]; isPushed {
			a.all = append(a.all, p.policy)
			a.running.Push = max(a.running.Push, p.version.Push)
		} else {
			a.all = append(a.all, named(s.own, name)...)
		}
	}
	a.running.AlsoOwnFiles = len(pushed) > 0 && len(a.all) > len(pushed)
	a.defaults = named(a.all, heads.DefaultsAt(s.Node())...)
	a.ofProxy = named(a.all, heads.ProxyAt(s.Node())...)
	return a
}

func (a *activeSet) bySource() (own, pushed []*policy.Policy) {
	for _, p := range a.all {
		if _, isPushed := a.pushed[p.Name]; isPushed {
			pushed = append(pushed, p)
		} else {
			own = append(own, p)
		}
	}
	return own, pushed
}

// use activates policies. The caller holds s.mu.
func (s *Set) use(next *activeSet) {
	replaced := s.All()
	s.attachSampler(next.all)
	for _, p := range next.all {
		p.Watch(time.Now(), replaced...)
	}
	own, pushed := next.bySource()
	s.fetchKeys(own, false)
	s.fetchKeys(pushed, true)
	if s.tables != nil {
		s.tables.ActivateBoth(policy.TablesOf(own...), policy.TablesOf(pushed...))
	}
	s.active.Store(next)
	s.pushedBytes.Store(bytesOf(pushed))
	for _, p := range without(next.all, replaced) {
		s.logLoaded(p)
	}
	if s.onChange != nil {
		s.onChange(s.digests())
	}
}

func (s *Set) logLoaded(p *policy.Policy) {
	for _, t := range p.TableInfos() {
		if t.File != "" { // the mirror logs the others
			s.log.Info("table loaded", "policy", p.Name, "table", t.Name, "file", t.File, "rows", t.Rows)
		}
	}
	if rules := inspect.MessageRules(p); len(rules) > 0 && !s.isProxy {
		s.log.Warn("this node does not limit messages", "policy", p.Name, "rules", strings.Join(rules, ", "),
			"hint", "rules with per: message apply only to the streams that pass through stint proxy")
	}
	if texts := p.WithoutAnswers(); len(texts) > 0 && !s.isProxy {
		s.log.Info("rules depend on API responses", "policy", p.Name, "rules", strings.Join(texts, ". "),
			"hint", "they need an integration that sees responses, such as stint proxy, ext_proc or the middleware; the rules attribute says what /v1/auth and /v1/check do instead")
	}
}

// MissingDefault returns a warning if traffic that names no policy lacks one that it was given, and otherwise "".
func (s *Set) MissingDefault() string {
	a, n := s.active.Load(), s.Node()
	missing := slices.DeleteFunc(slices.Clone(n.Told), func(name string) bool { return len(named(a.all, name)) > 0 })
	isFallback := len(n.Given()) > 0 && len(named(a.ofProxy, n.Given()...)) == 0
	switch {
	case n.IsProxy && len(a.ofProxy) == 0:
		return "This node's proxy has no policy, so it limits nothing."
	case len(missing) > 0:
		return "--default-policy names " + strings.Join(missing, " and ") + ", which this node does not have."
	case n.IsProxy && isFallback && len(a.all) > 1:
		return "The policies of this node's files are removed, so its proxy applies " + strings.Join(namesOf(a.ofProxy), " and ") + "."
	}
	return ""
}

// named returns the policies that have some names, in the order of the names.
func named(policies []*policy.Policy, names ...string) (list []*policy.Policy) {
	for _, name := range names {
		if i := slices.IndexFunc(policies, func(p *policy.Policy) bool { return p.Name == name }); i >= 0 {
			list = append(list, policies[i])
		}
	}
	return list
}

func without(policies, others []*policy.Policy) []*policy.Policy {
	return slices.DeleteFunc(slices.Clone(policies), func(p *policy.Policy) bool { return slices.Contains(others, p) })
}

func namesOf(policies []*policy.Policy) []string {
	names := []string{}
	for _, p := range policies {
		names = append(names, p.Name)
	}
	return names
}
