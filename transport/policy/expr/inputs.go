package expr

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// An Input is a value that an expression reads: an attribute, a header, a field of a body.
type Input struct {
	Var   string // such as request.headers, or the name of an attribute
	Name  string // of the header, or the path of the field
	Shape *Shape // of a field in JSON: what is needed of it
	// Unhashed asks for a secret attribute as it was sent. It is set only where the expression
	// tests the secret, so the secret cannot become part of the result.
	Unhashed bool
	// InResult says that the result may have the text of the value, because the expression does more than test it.
	InResult bool
	// AsTime says that the value is the argument of timestamp(), so a table's date in any notation can
	// stand for it.
	AsTime bool
}

func (in *Input) Text() string {
	switch {
	case in.Name == "":
		return in.Var
	case in.isJSON():
		return in.Var + "." + in.Name
	}
	return in.Var + "[" + yamlfile.Quote(in.Name) + "]"
}

// OfResponse reports whether the input comes from the response rather than the request.
func (in *Input) OfResponse() bool { return strings.HasPrefix(in.Var, "response.") }

func (in *Input) isJSON() bool { return strings.HasSuffix(in.Var, ".json") }

// isStringMap reports whether the input is, or is an entry of, a map such as request.headers.
func (in *Input) isStringMap() bool { return cmp.Or(request[in.Var], response[in.Var]) == stringMap }

// everything is the shape of a value that is needed in full. It is never modified.
var everything = &Shape{All: true}

// A walker finds the inputs of an expression, and replaces each with a variable called @ and its
// index. An input is then read exactly as the equivalent source of an attribute reads it.
type walker struct {
	*editor
	text       string
	attributes []string
	isSecret   func(attribute string) bool

	locals    map[string]*Shape // the variables of macros such as exists
	testing   bool              // the current part is only tested, so it may see secrets
	inBoolean bool              // the current part yields only true or false
	times     map[int64]bool    // the parts whose value goes to timestamp() unchanged, by ID

	inputs []Input
	fault  *yamlfile.Fault
	advice []yamlfile.Fault
}

// use records that the value of e is needed in the given shape.
func (w *walker) use(e ast.Expr, need *Shape) {
	if !w.inBoolean && w.typeOf(e).IsExactType(types.BoolType) {
		w.inBoolean = true
		defer func() { w.inBoolean = false }()
	}
	if in, ok := w.input(e); ok {
		w.read(e, in, need)
		return
	}
	if part, name := fieldOf(e); part != nil {
		w.use(part, &Shape{Fields: []Field{{name, need}}})
		return
	}
	switch e.Kind() {
	case ast.IdentKind:
		if local := w.locals[e.AsIdent()]; local != nil {
			local.add(need)
		}
	case ast.ListKind:
		for _, item := range e.AsList().Elements() {
			w.use(item, need.element())
		}
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			w.use(entry.AsMapEntry().Key(), everything)
			w.use(entry.AsMapEntry().Value(), everything)
		}
	case ast.ComprehensionKind:
		w.loop(e.AsComprehension(), need)
	case ast.CallKind:
		w.useCall(e, need)
	}
}

func (w *walker) loop(c ast.ComprehensionExpr, need *Shape) {
	item, result := new(Shape), new(Shape)
	outer := w.locals
	w.locals = map[string]*Shape{}
	maps.Copy(w.locals, outer)
	w.locals[c.AccuVar()], w.locals[c.IterVar()] = result, item
	w.use(c.Result(), need)
	w.use(c.LoopCondition(), everything)
	w.use(c.LoopStep(), result)
	w.locals = outer
	w.use(c.AccuInit(), result)

	// A loop over an object visits its keys. Keys have no fields, so a loop that selects fields
	// expects a batch, and a single object is a batch of one.
	over := c.IterRange()
	if w.isBody(over) || len(item.Fields) > 0 {
		w.use(over, oneOrMany(item))
		w.wrap(over, itemsFunction)
		return
	}
	w.use(over, &Shape{Item: item, Keys: true})
}

// isBody reports whether e is a whole JSON body.
func (w *walker) isBody(e ast.Expr) bool {
	in, ok := w.input(e)
	return ok && in.isJSON() && in.Name == ""
}

// fieldOf returns the value and the field of a.b, a["b"] and their optional forms, or nil.
func fieldOf(e ast.Expr) (of ast.Expr, name string) {
	if e.Kind() == ast.SelectKind {
		return e.AsSelect().Operand(), e.AsSelect().FieldName()
	}
	switch functionOf(e) {
	case operators.Index, operators.OptIndex, operators.OptSelect:
		if name, ok := stringLiteral(e.AsCall().Args()[1]); ok {
			return e.AsCall().Args()[0], name
		}
	}
	return nil, ""
}

// useCall records what is needed of the operands of a call.
func (w *walker) useCall(e ast.Expr, need *Shape) {
	if w.replaceMembership(e) || w.replaceEmptyTest(e) {
		w.use(e, need)
		return
	}
	w.adviseOn(e)
	if !w.testing && w.onlyTests(e) {
		w.testing = true
		defer func() { w.testing = false }()
	}
	name, args := functionOf(e), operandsOf(e)
	w.markTimes(e, name, args)
	switch name {
	case operators.Conditional:
		w.use(args[0], everything)
		w.useAll(args[1:], need)
	case operators.Add, orValueFunction, optionalOrValueFunction:
		w.useAll(args, need)
	case hasFunction:
		w.useAll(args, outline)
	case operators.Equals, operators.NotEquals:
		if slices.ContainsFunc(args, isNullLiteral) {
			w.useAll(args, outline)
		} else {
			w.useAll(args, everything)
		}
	case operators.In:
		container := &Shape{Item: everything, Keys: true}
		if key, ok := stringLiteral(args[0]); ok {
			container = &Shape{Item: everything, Fields: []Field{{key, outline}}}
		}
		w.use(args[0], everything)
		w.use(args[1], container)
	case operators.Index, operators.OptIndex:
		container := everything
		if args[1].Kind() == ast.LiteralKind {
			container = &Shape{Item: need}
		}
		w.use(args[0], container)
		w.use(args[1], everything)
	case itemsFunction:
		w.use(args[0], oneOrMany(need.element()))
	case overloads.Size:
		w.useSize(e, args[0])
	case "math.ceil", "math.floor", "math.round", "math.trunc", "math.isNaN", "math.isInf", "math.isFinite":
		// These accept only doubles, and a JSON number may be an integer.
		convert := w.typeOf(args[0]).Kind() == types.DynKind && !isConstant(args[0])
		w.use(args[0], everything)
		if convert {
			w.wrap(args[0], overloads.TypeConvertDouble)
		}
	default:
		if name == overloads.Matches || (strings.HasPrefix(name, "get") && len(args) == 2) {
			w.requireLiteral(name, args[len(args)-1])
		}
		w.useAll(args, everything)
	}
}

// markTimes notes the operands of a call that become the argument of timestamp().
func (w *walker) markTimes(call ast.Expr, function string, operands []ast.Expr) {
	switch {
	case function == overloads.TypeConvertTimestamp:
	case !w.times[call.ID()]:
		return
	case function == operators.Conditional:
		operands = operands[1:]
	case function != orValueFunction && function != optionalOrValueFunction && function != overloads.TypeConvertString && function != "trim":
		return
	}
	for _, operand := range operands {
		w.times[operand.ID()] = true
	}
}

func (w *walker) useAll(parts []ast.Expr, need *Shape) {
	for _, part := range parts {
		w.use(part, need)
	}
}

// useSize counts a body that is a single object as a batch of one.
func (w *walker) useSize(call, of ast.Expr) {
	if !w.isBody(of) {
		w.use(of, &Shape{Keys: true})
		return
	}
	w.use(of, outline)
	w.wrap(of, itemsFunction)
	w.tree.SetReference(call.ID(), ast.NewFunctionReference(overloads.SizeList))
}

// replaceMembership turns `"x" in request.headers` into has(request.headers["x"]).
func (w *walker) replaceMembership(e ast.Expr) bool {
	if functionOf(e) != operators.In {
		return false
	}
	key, container := e.AsCall().Args()[0], e.AsCall().Args()[1]
	in, isInput := w.input(container)
	if _, isLiteral := stringLiteral(key); !isLiteral || !isInput || !in.isStringMap() {
		return false
	}
	w.replace(e, w.call(hasFunction, w.call(operators.Index, container, key)))
	return true
}

// replaceEmptyTest handles comparisons of a string of the request with "". By the general rule an
// absent value would satisfy `!= ""`, which its author writes to mean that there is a value. An
// attribute is never empty, so `== ""` can only ask whether it is absent.
func (w *walker) replaceEmptyTest(e ast.Expr) bool {
	operator := functionOf(e)
	if operator != operators.Equals && operator != operators.NotEquals {
		return false
	}
	value, other := e.AsCall().Args()[0], e.AsCall().Args()[1]
	if value.Kind() == ast.LiteralKind {
		value, other = other, value
	}
	in, isInput := w.input(value)
	if text, ok := stringLiteral(other); !ok || text != "" || !isInput || in.isJSON() {
		return false
	}
	if operator == operators.Equals && in.isStringMap() && in.Var != "attr" {
		w.advise(value, in.Text()+` == "" is false if the value is absent`, in.Text()+`.orValue("") == ""`)
		return false
	}
	w.replace(e, w.call(operator, w.call(orValueFunction, value, w.literal(types.String(""))), other))
	return true
}

// requireLiteral checks a regular expression or a time zone. It must be in the policy, because a
// caller could send one that is slow to process.
func (w *walker) requireLiteral(function string, e ast.Expr) {
	text, ok := stringLiteral(e)
	if !ok {
		w.fail(e, function+" requires a string literal here", "")
		return
	}
	if function == overloads.Matches {
		return
	}
	_, err := locationOf(text)
	if bad := new(bucket.ParseError); errors.As(err, &bad) {
		w.fail(e, bad.Msg, bad.Hint)
	}
}

func (w *walker) fail(e ast.Expr, msg, hint string) {
	if w.fault == nil {
		w.fault = w.faultAt(e, msg, hint)
	}
}

func (w *walker) faultAt(e ast.Expr, msg, hint string) *yamlfile.Fault {
	for e.Kind() == ast.SelectKind { // its own position is that of the last dot
		e = e.AsSelect().Operand()
	}
	at := w.tree.SourceInfo().GetStartLocation(e.ID())
	from := offset(w.text, max(at.Line(), 1), max(at.Column(), 0))
	n := strings.IndexAny(w.text[from:]+" ", " )]}&|=<>!")
	return &yamlfile.Fault{At: from, N: max(n, 1), Msg: msg, Hint: hint}
}

// input returns the input for which a part of the expression stands, such as request.json.meta.key.
func (w *walker) input(e ast.Expr) (in Input, ok bool) {
	if is := w.tree.ReferenceMap()[e.ID()]; is != nil && is.Value == nil && e.Kind() != ast.CallKind {
		name := strings.TrimPrefix(is.Name, ".")
		return Input{Var: name}, w.locals[is.Name] == nil && w.isVariable(name)
	}
	part, name := fieldOf(e)
	if part == nil {
		return in, false
	}
	in, ok = w.input(part)
	if !ok {
		return in, false
	}
	if in.Name != "" {
		name = in.Name + "." + name
	}
	in.Name = name
	return in, true
}

// isVariable distinguishes variables from type names, such as int.
func (w *walker) isVariable(name string) bool {
	if slices.Contains(reserved, name) {
		return false
	}
	return name == "now" || name == MessageSize || request[name] != nil || response[name] != nil || slices.Contains(w.attributes, name)
}

// pseudoHeaders are the HTTP/2 pseudo-headers that Envoy lists among the headers.
var pseudoHeaders = map[string]string{":method": "request.method", ":authority": "request.host", ":path": URI}

// read replaces a part with the variable of its input.
func (w *walker) read(e ast.Expr, in Input, need *Shape) {
	switch {
	case in.isStringMap() && in.Name == "":
		w.fail(e, "select one entry of this map", in.Var+`["x-plan"]`)
		return
	case in.Var == "attr" && !slices.Contains(w.attributes, in.Name):
		w.fail(e, "unknown attribute "+yamlfile.Quote(in.Name), yamlfile.DidYouMean(in.Name, w.attributes))
		return
	case in.Var == "attr":
		in = Input{Var: in.Name}
	case in.Var == "request.headers" && pseudoHeaders[in.Name] != "":
		in = Input{Var: pseudoHeaders[in.Name]}
	case in.Var == "response.headers" && in.Name == ":status":
		w.fail(e, "the status is not a header", "response.code")
	case strings.HasSuffix(in.Var, ".headers") && strings.HasPrefix(in.Name, ":"):
		w.fail(e, "the pseudo-header "+in.Name+" is not available", `use :method, :authority, :path or request.headers["x-forwarded-proto"]`)
	}
	in.Unhashed = w.testing && w.isSecret(in.Var)
	in.AsTime = w.times[e.ID()] && slices.Contains(w.attributes, in.Var)
	at := slices.IndexFunc(w.inputs, func(o Input) bool {
		return o.Var == in.Var && o.Name == in.Name && o.Unhashed == in.Unhashed && o.AsTime == in.AsTime
	})
	if at < 0 {
		at = len(w.inputs)
		w.inputs = append(w.inputs, in)
	}
	w.inputs[at].InResult = w.inputs[at].InResult || (!w.testing && !w.inBoolean)
	if in.isJSON() {
		w.inputs[at].Shape = cmp.Or(w.inputs[at].Shape, new(Shape))
		w.inputs[at].Shape.add(need)
	}
	variable := w.variable("@" + strconv.Itoa(at))
	if w.typeOf(e).TypeName() == cel.OptionalType(cel.DynType).TypeName() {
		variable = w.call(optionalFunction, variable)
	}
	w.replace(e, variable)
}
