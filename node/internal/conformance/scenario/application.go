package scenario

import "github.com/stint-limiter/stint/node/internal/conformance/model"

// takeUserFromApplication sometimes declares that only the application supplies `user`.
func (g *generator) takeUserFromApplication() {
	if g.has("user") && g.chance(12) {
		g.Policy.Attribute("user").Sources = from(model.FromApplication, "")
	}
}

// userHasAccount reports whether a table can be looked up by `user`.
func (g *generator) userHasAccount() bool {
	if !g.has("user") {
		return false
	}
	kind := g.Policy.Attribute("user").Sources[0].Kind
	return kind == model.FromApplication || kind == model.FromHeader
}

// addCallback sometimes lets the request pass an application that knows its user. The callback names
// the user, says in one of three ways that there is none, or has never returned the name.
func (g *generator) addCallback(r *model.Request) {
	if !g.has("user") {
		return
	}
	r.HasCallback = g.chance(10) || (g.userHasAccount() && g.chance(40))
	switch {
	case !r.HasCallback:
	case g.chance(40):
		r.Supplied = model.Fields{{Name: "user", Value: pick(g, valuesOf["user"]...)}}
	case g.chance(10):
		r.Supplied = model.Fields{{Name: "user"}}
	case g.chance(25):
		r.Undefined = []string{"user"}
	case g.chance(30):
		r.LeftOut = []string{"user"}
	case g.chance(20):
		r.Supplied = model.Fields{{Name: "language", Value: "en"}}
	}
	if r.HasCallback && g.has("plan") && g.chance(10) {
		names := pick(g, &r.Undefined, &r.LeftOut)
		*names = append(*names, "plan")
	}
}
