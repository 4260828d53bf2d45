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
// the user, says that there is none, or leaves the name out.
func (g *generator) addCallback(r *model.Request) {
	if !g.userHasAccount() {
		return
	}
	isDeclared := g.Policy.Attribute("user").Sources[0].Kind == model.FromApplication
	r.HasCallback = g.chance(20) || (isDeclared && g.chance(75))
	switch {
	case !r.HasCallback:
	case g.chance(60):
		r.Supplied = model.Fields{{Name: "user", Value: pick(g, valuesOf["user"]...)}}
	case g.chance(30):
		r.Supplied = model.Fields{{Name: "user"}}
	case g.chance(40):
		r.Supplied = model.Fields{{Name: "language", Value: "en"}}
	}
}
