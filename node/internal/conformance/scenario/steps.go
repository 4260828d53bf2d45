package scenario

import (
	"cmp"
	"encoding/base64"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/conformance/model"
)

// Nodes is the size of the largest cluster on which scenarios run.
const Nodes = 3

func (g *generator) generateSteps() {
	requests := several(g, 1, 3, g.request)
	for range g.between(10, 24) {
		step := Step{Node: g.random.IntN(Nodes)}
		switch {
		case g.chance(15):
			step.Pause = time.Duration(pick(g, 1, 100, 500, 999, 1000, 1000, 2000, 2500, 5000)) * time.Millisecond
		case g.chance(8):
			step.Finish = true
		case g.chance(8):
			step.Command = g.command()
		case g.chance(3):
			step.Command = g.shadowCommand()
		case g.chance(12):
			step.Send = g.send(g.request())
		default:
			step.Send = g.send(pick(g, requests...))
		}
		g.Steps = append(g.Steps, step)
	}
}

func (g *generator) send(r model.Request) *Send {
	integrations := []model.Integration{model.Proxy, model.Proxy, model.Middleware, model.Middleware, model.BeginEnd, model.ForwardAuth, model.ExtAuthz}
	if r.HasCallback {
		integrations = []model.Integration{model.Middleware, model.BeginEnd, model.BeginEnd, model.BeginEnd}
	}
	if len(r.Descriptors) > 0 {
		integrations = []model.Integration{model.EnvoyRLS}
	} else if !r.NeedsHTTP() {
		integrations = append(integrations, model.CheckAPI, model.EnvoyRLS)
	}
	s := &Send{Request: r, Via: pick(g, integrations...), ChecksViews: g.chance(10), Obeys: g.chance(25)}
	s.Response = model.APIResponse{
		Status: pick(g, 200, 200, 401, 401, 500, 200, 401, 500, model.ClientLeft),
		Used:   sometimes[int64](g, 75, 1, 2, 4),
		Size:   pick[int64](g, 100, 1000, 2500),
	}
	s.Response.IsScript = strings.HasSuffix(r.Path, ".js")
	s.StaysInFlight = s.Via.SeesResponse() && g.chance(25)
	s.InBurst = s.Via.Queues() && g.chance(40)
	return s
}

func (g *generator) request() model.Request {
	hasDescriptorRules := slices.ContainsFunc(g.Policy.Rules, func(r model.Rule) bool { return len(r.Descriptor) > 0 })
	if hasDescriptorRules && g.chance(60) {
		return g.descriptors()
	}
	r := model.Request{
		Method: pick(g, "GET", "POST", "POST", "POST"),
		Host:   pick(g, "api.example.com", "api.example.com", "www.example.com"),
		Path:   pick(g, "/a", "/a", "/a/", "/A", "/b/1", "/b/1", "/b/2/x", "/c", "/d"),
	}
	if g.chance(20) {
		r.Path = pick(g, "/a.json", "/a.js", "/b", "/b.json", "/B/1", "/b/1.json", "/index.php/a", "/index.php/C.json", "/index.php/b/1")
	}
	g.addRoute(&r)
	add := func(fields *model.Fields, percent int, name string, values ...string) {
		if g.chance(percent) {
			*fields = append(*fields, model.Field{Name: name, Value: pick(g, values...)})
		}
	}
	add(&r.Headers, 70, "X-User-Id", valuesOf["user"]...)
	add(&r.Headers, 50, "X-Plan", valuesOf["plan"]...)
	add(&r.Headers, 50, "X-Quota", valuesOf["quota"]...)
	add(&r.Headers, 70, "X-Billing-Day", valuesOf["day"]...)
	add(&r.Headers, 50, "X-Org", valuesOf["org"]...)
	add(&r.Headers, 50, "X-Cost", costValues...)
	add(&r.Headers, 20, "Origin", allowedOrigin, "https://other.example.com")
	add(&r.Headers, 50, "Accept", model.AcceptOfBrowsers, model.AcceptOfBrowsers, model.AcceptOfPrograms)
	add(&r.Query, 40, "page", "1", "3")
	add(&r.Query, 50, "count", costValues...)
	add(&r.Query, 50, "user", valuesOf["user"]...)
	add(&r.Query, 8, "user", valuesOf["user"]...)
	g.addToken(&r)
	g.addCertificate(&r)
	g.addCallback(&r)
	g.addJWT(&r)
	if r.Method != "POST" {
		return r
	}
	add(&r.Headers, 10, model.MethodOverrideHeader, "DELETE")
	add(&r.Query, 10, model.MethodOverrideParameter, "DELETE")
	r.MalformedJSON = g.chance(8)
	if r.MalformedJSON {
		return r
	}
	body := pick(g, &r.JSON, &r.JSON, &r.Form)
	add(body, 30, model.MethodOverrideParameter, "DELETE", "GET")
	add(body, 70, "user", valuesOf["user"]...)
	add(body, 80, "email", valuesOf["email"]...)
	add(body, 70, "n", costValues...)
	add(body, 70, "amount", costValues...)
	return r
}

var costValues = []string{"0", "1", "2", "2", "3", "9"}

// addRoute lets the request come directly or through the gateway, with or without a spoofed address.
func (g *generator) addRoute(r *model.Request) {
	client := pick(g, clientAddresses...)
	forwarded := sometimes(g, 20, clientAddresses...)
	r.Peer = netip.MustParseAddr(client)
	if g.chance(60) {
		r.Peer = netip.MustParseAddr(gatewayAddress)
		if forwarded != "" {
			forwarded += ", "
		}
		forwarded += client
	}
	header := "X-Forwarded-For"
	if g.Policy.ClientIP != nil {
		header = cmp.Or(g.Policy.ClientIP.Header, header)
	}
	if forwarded != "" {
		r.Headers = append(r.Headers, model.Field{Name: header, Value: forwarded})
	}
}

// addToken sends a token where the policy looks for it.
func (g *generator) addToken(r *model.Request) {
	if !g.has("token") || g.chance(20) {
		return
	}
	source := g.Policy.Attribute("token").Sources[0]
	field := model.Field{Name: source.Name, Value: pick(g, valuesOf["token"]...)}
	switch {
	case source.Kind == model.FromCookie:
		r.Cookies = append(r.Cookies, field)
		return
	case source.Kind == model.FromBearer:
		field.Value = pick(g, "Bearer ", "bearer ") + field.Value
	case source.Kind == model.FromBasic:
		field.Value = "Basic " + base64.StdEncoding.EncodeToString([]byte(field.Value+":"))
	case source.Kind == model.FromPassword:
		field.Value = "Basic " + base64.StdEncoding.EncodeToString([]byte("api:"+field.Value))
	case source.Scheme != "":
		field.Value = source.Scheme + " " + field.Value
	}
	r.Headers = append(r.Headers, field)
}

func (g *generator) descriptors() model.Request {
	to := model.Field{Name: "to", Value: pick(g, "5551", "5552", "7001")}
	kind := model.Field{Name: "kind", Value: pick(g, "ads", "ads", "mail")}
	// A rule for everyone counts each descriptor as a request, which the model does not follow.
	isForEveryone := func(r model.Rule) bool { return slices.Contains(slices.Concat(r.Key, g.Policy.Key), model.Everyone) }
	if g.chance(40) && !slices.ContainsFunc(g.Policy.Rules, isForEveryone) {
		return model.Request{Descriptors: []model.Fields{{kind, to}, {to}}}
	}
	return model.Request{Descriptors: []model.Fields{pick(g, model.Fields{to}, model.Fields{kind, to})}}
}

func (g *generator) command() *model.Command {
	c := &model.Command{Verb: pick(g, model.SetOverride, model.SetOverride, model.Block, model.Unblock, model.Reset)}
	c.Key.Name = pick(g, g.defined("ip", "user", "user", "token")...)
	if c.Key.Name == "ip" {
		c.Key.Value = pick(g, clientAddresses[:3]...)
	} else {
		c.Key.Value = pick(g, valuesOf[c.Key.Name]...)
	}
	if c.Verb == model.Block && g.isInBody(c.Key.Name) {
		c.Verb = model.Reset // such a block applies only where some rule reads the body
	}
	rule := pick(g, g.Policy.Rules...)
	if (c.Verb == model.SetOverride || c.Verb == model.Reset) && !rule.Shadow {
		c.Rule = sometimes(g, 50, rule.Name)
	}
	c.Slots = c.Verb == model.Reset && len(g.Steps)%2 == 0
	if c.Verb == model.SetOverride {
		c.Limits, c.KeepOthers = g.replacementFor(&rule), g.chance(25)
		if i := slices.IndexFunc(rule.Limits, func(l model.Limit) bool { return l.Unit == model.Concurrent }); i >= 0 && g.chance(60) {
			slots := rule.Limits[i]
			slots.Count = int64(g.between(1, 3))
			c.Limits = append(c.Limits[:g.between(0, 1)], slots)
		} else if g.chance(25) {
			c.Limits, c.KeepOthers = nil, false
		}
		c.ReplaceAll = len(c.Limits) > 0 && !c.KeepOthers && len(g.Steps)%4 == 0
	}
	if c.Verb == model.SetOverride || c.Verb == model.Block {
		c.For = sometimes(g, 50, seconds(2, 5)...)
	}
	if c.Key.Name == "user" && c.Verb != model.Reset && len(g.Steps)%3 == 0 {
		return &model.Command{Verb: model.Pause, Key: c.Key, For: cmp.Or(c.For, 3*time.Second)}
	}
	if onTop := g.onTopOfEarlier(); onTop != nil && len(g.Steps)%2 == 1 {
		return onTop
	}
	// A command that undoes an earlier one is rarely found by chance.
	for _, step := range g.Steps {
		earlier := step.Command
		if earlier != nil && earlier.Verb == model.Block && g.chance(40) {
			return &model.Command{Verb: model.Unblock, Key: earlier.Key}
		}
		if earlier != nil && earlier.Verb == model.SetOverride && g.chance(40) {
			return &model.Command{Verb: model.RemoveOverride, Key: earlier.Key, Rule: earlier.Rule}
		}
	}
	return c
}

// onTopOfEarlier returns a temporary change on top of a permanent one, or nil. An override has the same
// kinds of limits, so that it keeps none of those beneath.
func (g *generator) onTopOfEarlier() *model.Command {
	for _, step := range slices.Backward(g.Steps) {
		if step.Command == nil {
			continue
		}
		c := *step.Command
		if c.For > 0 || (c.Verb != model.SetOverride && c.Verb != model.Block) {
			return nil
		}
		c.For = 2 * time.Second
		c.Limits = slices.Clone(c.Limits)
		for i := range c.Limits {
			c.Limits[i].Count++
		}
		return &c
	}
	return nil
}

func (g *generator) shadowCommand() *model.Command {
	for _, step := range g.Steps {
		if earlier := step.Command; earlier != nil && earlier.Verb == model.StartShadow && g.chance(50) {
			return &model.Command{Verb: model.StopShadow, Rule: sometimes(g, 50, earlier.Rule)}
		}
	}
	return &model.Command{Verb: model.StartShadow, Rule: sometimes(g, 50, pick(g, g.Policy.Rules...).Name), For: pick(g, seconds(2, 5, 60)...)}
}

func (g *generator) isInBody(attribute string) bool {
	isBody := func(s model.Source) bool { return s.Kind == model.FromJSON || s.Kind == model.FromForm }
	return attribute != "ip" && slices.ContainsFunc(g.Policy.Attribute(attribute).Sources, isBody)
}
