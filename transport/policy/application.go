package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/request"
)

// This file explains where a policy and an application disagree about who supplies an attribute.

// ApplicationAttributes returns the names of the attributes that have `application: true`.
func (p *Policy) ApplicationAttributes() (names []string) {
	for i := range p.identity.Attributes {
		if a := &p.identity.Attributes[i]; a.ComesFromApplication() {
			names = append(names, a.Name)
		}
	}
	return names
}

// CallbackWarning says what to change if the policy and the middleware that has sent r disagree about
// who supplies an attribute. Otherwise it returns "".
func (p *Policy) CallbackWarning(r *request.Request) string {
	if names := p.ApplicationAttributes(); len(names) > 0 {
		const expects = "policy %s takes %s from the application, but "
		if r.Callback == nil && r.Attributes == nil {
			return fmt.Sprintf(expects+"the middleware sends no attributes: pass it an attributes function", p.Name, strings.Join(names, ", "))
		}
		if p.suppliesOnlyOthers(r, names) {
			return fmt.Sprintf(expects+"its attributes function returns other names: check their spelling", p.Name, strings.Join(names, ", "))
		}
	}
	if header := p.identity.DoubtedHeader(r); header != "" {
		return fmt.Sprintf("policy %s does not accept the header %s until the application's attributes function has returned a name, "+
			"because the function may be responsible for its value: for each name that it supplies, "+
			"add a line such as user: { application: true } under attributes, or have it return its names even without a value",
			p.Name, header)
	}
	if attribute := p.identity.UndefinedAttribute(r); attribute != "" {
		return fmt.Sprintf("policy %s does not read %s from the request, because the application returns it as undefined: "+
			"leave the name out to have it read, or declare it with { application: true }", p.Name, attribute)
	}
	if attribute, header := p.identity.ReplacedHeader(r); attribute != "" {
		return fmt.Sprintf("the application supplies %[2]s, which policy %[1]s reads from the header %[3]s: "+
			"declare %[2]s: { application: true }, so that no client can send it", p.Name, attribute, header)
	}
	return ""
}

// suppliesOnlyOthers reports whether the callback of r has never returned one of the names, and returns one
// that the policy lacks.
func (p *Policy) suppliesOnlyOthers(r *request.Request, names []string) bool {
	if r.Callback == nil {
		return false
	}
	returned := slices.Concat(slices.Collect(maps.Keys(r.Attributes)), r.Callback.Undefined)
	isExpected := func(name string) bool { return slices.Contains(names, name) }
	if slices.ContainsFunc(returned, isExpected) || slices.ContainsFunc(r.Callback.LeftOut, isExpected) {
		return false
	}
	known := p.identity.AttributeNames()
	return slices.ContainsFunc(returned, func(name string) bool { return !slices.Contains(known, name) })
}
