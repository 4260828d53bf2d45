//go:build e2e

package oracle

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
)

type integration string

const (
	viaCheck   integration = "/v1/check"
	viaAuth    integration = "/v1/auth"
	viaProxy   integration = "stint proxy"
	viaWSGI    integration = "WSGI"
	viaASGI    integration = "ASGI"
	viaExpress integration = "Express"
)

var integrations = []integration{viaCheck, viaAuth, viaProxy, viaWSGI, viaASGI, viaExpress}

func (i integration) isMiddleware() bool { return i == viaWSGI || i == viaASGI || i == viaExpress }

// An object is a map in YAML or JSON.
type object = map[string]any

// A scenario is a policy, and what is sent to a node that has it.
type scenario struct {
	policy object
	files  map[string]string // tables and policy tests, by name
	via    integration
	// supplied are the attributes that the middleware's callback is responsible for. Without any, it has no callback.
	supplied []string
	// steps begin with stint policy check. If that fails, the others do not run.
	steps []step
}

const (
	policyFile = "policy.yaml"
	servedFile = "served.yaml"
)

// A step has one of request, check, command and adminPath.
type step struct {
	request   *request
	check     object   // one with its own key and limits
	command   []string // the arguments of stint
	adminPath string   // for a GET at the admin port

	output    output
	readsOnly bool // the step changes no counter
}

// An output says how the text of a command or of the admin port is read.
type output int

const (
	asProse output = iota
	asJSON
	asSimulation
	asUsageJSON
	asUsageCSV
	// asUsagePeriod is for a report in JSON whose rows depend on the clock.
	asUsagePeriod
)

// A request comes from a client of the API.
type request struct {
	method, target, body string
	headers              map[string]string
	// attributes say the same as the headers and the body, for /v1/check.
	attributes map[string]string
	// session is what the middleware's callback returns. A nil value is None or undefined.
	session object
	// limits, unless it is empty, sends the request to middleware that has these limits in code.
	limits string
	// status and cost are the API's response.
	status, cost int
}

func (s *scenario) attributes() object { return s.policy["attributes"].(object) }
func (s *scenario) rules() object      { return s.policy["rules"].(object) }

func (s *scenario) requests() (all []*request) {
	for _, step := range s.steps {
		if step.request != nil {
			all = append(all, step.request)
		}
	}
	return all
}

// mentions reports whether the policy or a step has a text.
func (s *scenario) mentions(text string) bool {
	return strings.Contains(fmt.Sprint(toJSON(s.policy), s.steps), text)
}

func (s *scenario) door() string {
	if len(s.supplied) == 0 {
		return string(s.via)
	}
	return fmt.Sprintf("%s, whose callback supplies %s", s.via, strings.Join(s.supplied, " and "))
}

func (s *scenario) allFiles() map[string]string {
	files := maps.Clone(s.files)
	files[policyFile] = toYAML(s.policy)
	return files
}

func (s *scenario) describeFiles() string {
	var text strings.Builder
	files := s.allFiles()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		fmt.Fprintf(&text, "# %s\n%s\n", name, strings.TrimSpace(files[name]))
	}
	return text.String()
}

func (s step) String() string {
	switch r := s.request; {
	case r != nil:
		text := strings.TrimSpace(fmt.Sprint(r.method, " ", r.target, " ", toJSON(r.headers), " ", r.body))
		if r.limits != "" {
			text += ", limits in code " + r.limits
		}
		if r.session != nil {
			text += ", callback " + toJSON(r.session)
		}
		return fmt.Sprintf("%s, response %d of cost %d", text, r.status, r.cost)
	case s.check != nil:
		return "check " + toJSON(s.check)
	case s.command != nil:
		return "stint " + strings.Join(s.command, " ")
	}
	return "GET " + s.adminPath
}

func toJSON(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// toYAML writes each attribute, rule or test on one line.
func toYAML(document object) string {
	var root yaml.Node
	if err := root.Encode(document); err != nil {
		panic(err)
	}
	for _, section := range root.Content {
		for _, entry := range section.Content {
			if entry.Kind != yaml.ScalarNode {
				entry.Style = yaml.FlowStyle
			}
		}
	}
	text, err := yaml.Marshal(&root)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// A generator builds one scenario. Its choices are independent, so that features meet in all combinations.
type generator struct {
	*scenario
	random *rand.Rand
	now    time.Time
	// hours are the lengths of windows that no limit has yet.
	hours []int
}

// A featureSet extends the scenarios. The last release must have its features.
type featureSet struct {
	add func(*generator)
	// texts show that a scenario has a feature. Each must occur in the default scenarios.
	texts []string
}

var featureSets = []featureSet{
	{(*generator).addVariations, variationTexts},
	{(*generator).addControlsAndColumns, controlTexts},
	{(*generator).addChanges, changeTexts},
	{(*generator).addAssumedCosts, costTexts},
	{(*generator).addFindings, findingTexts},
	{(*generator).addReplay, replayTexts},
	{(*generator).addSpellings, spellingTexts},
	{(*generator).addExtents, extentTexts},
	{(*generator).addTeams, teamTexts},
}

// generate returns the same scenario for the same seed and number. Only the periods of usage reports depend on now.
func generate(seed uint64, number int, now time.Time) *scenario {
	g := &generator{
		scenario: &scenario{files: map[string]string{}, via: integrations[number%len(integrations)]},
		random:   rand.New(rand.NewPCG(seed, uint64(number))),
		now:      now,
		// No multiple of one equals another, so the waits of two limits never tie.
		hours: []int{5, 7, 11, 13, 17, 19, 23, 29, 31, 37, 41, 43, 47, 53, 59, 61, 67, 71, 73, 79, 83, 89, 97, 101, 103, 107, 109, 113},
	}
	g.generatePolicy()
	g.generateSteps()
	for _, set := range featureSets {
		set.add(g)
	}
	return g.scenario
}

func (g *generator) chance(percent int) bool   { return g.random.IntN(100) < percent }
func (g *generator) between(low, high int) int { return low + g.random.IntN(high-low+1) }

func pick[T any](g *generator, choices ...T) T { return choices[g.random.IntN(len(choices))] }

// maybe sets a member to one of the choices, with a chance in percent.
func (g *generator) maybe(percent int, o object, name string, choices ...any) {
	if g.chance(percent) {
		o[name] = pick(g, choices...)
	}
}
