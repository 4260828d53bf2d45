package table

import (
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file has what a policy tells a table about the attributes that read it.

// An Attribute is what a table needs to know of an attribute that selects a row or takes a value from it.
type Attribute struct {
	Name string
	// Secret says that at least one of its sources is secret, and AlwaysSecret that all are.
	Secret, AlwaysSecret bool
	// SecretByDefault means that an earlier release may not take it for a secret.
	SecretByDefault bool
	Lower           bool
	// Sizes is zero unless the attribute is the client's address or network.
	Sizes request.PrefixLengths
}

func (a *Attribute) isNetwork() bool { return a.Sizes != request.PrefixLengths{} }

// normalizeCase returns a cell in the case in which requests have the attribute.
func (a *Attribute) normalizeCase(cell string) string {
	if a.Lower {
		return string(request.NormalizeLower([]byte(cell)))
	}
	return cell
}

// MaxKeyParts is the most attributes that select a row. It bounds the lookups for one request, because each
// secret has two hashes.
const MaxKeyParts = 4

// A Source gives an attribute the values of one column, as { table: customers, by: api_key, column: plan } does.
type Source struct {
	// By has the attributes that select the row. One that is a network comes last.
	By []Attribute
	// ByNames has their names in the policy's order.
	ByNames []string
	// Column is "" if the source only tests whether there is a row.
	Column string
	// JoinedSecrets names the secret attributes whose hashes an expression always joins into a part of the key.
	JoinedSecrets []string
	// At, ByAt and ColumnAt are where the policy has `table`, `by` and `column`. ColumnAt may be nil.
	At, ByAt, ColumnAt *yaml.Node

	// The rest is known only when the whole policy has been read. Set it before [Builder.Finish].

	Attribute    Attribute // the one that has the source
	IsOnlySource bool      // that attribute has no other
	Uses         Uses
}

// KeyText returns the attributes that select the row, such as api_key+model.
func (s *Source) KeyText() string {
	return yamlfile.Join(s.By, "+", func(a *Attribute) string { return a.Name })
}

func (s *Source) hasSecretKey() bool {
	return slices.ContainsFunc(s.By, func(a Attribute) bool { return a.Secret })
}

// Uses says how the rules of a policy use an attribute.
type Uses struct {
	Conditions  []Condition // those that compare it
	Expressions []string    // the texts of those that read it
	Fallbacks   []string    // the names of the rules that apply without naming any of its values
	Identifies  bool        // it is in a key or selects a row, so most values are not named anywhere
	AtMost      string      // the `at_most` of a limit that is taken from it, or ""
	BillingDay  bool        // a rule has it in `renews_on`
	Timestamp   bool        // an expression converts it with timestamp()
	Weight      bool        // a rule has it as the weight of `fair`
	Integer     bool        // an expression converts it with int() or uint()
	Double      bool        // an expression converts it with double()
	Duration    bool        // an expression converts it with duration()
	Bool        bool        // an expression converts it with bool()

	HasOtherwise bool // a rule counts the requests that no other rule matches
}

// A Condition compares an attribute with some values, as { plan: { not: [free, trial*] } } does.
type Condition struct {
	Values   []string         // as the policy writes them
	Patterns []caller.Pattern // the values, compiled
	Not      bool
}

func (u *Uses) hasNumbers() bool { return u.AtMost != "" || u.Weight || u.Integer || u.Double }

// names returns the values in conditions, and the string literals in expressions.
func (u *Uses) names() []string {
	var names []string
	for _, c := range u.Conditions {
		names = yamlfile.AppendUnique(names, c.Values...)
	}
	for _, text := range u.Expressions {
		names = yamlfile.AppendUnique(names, expr.StringLiterals(text)...)
	}
	return names
}

// matches reports whether a value fits a pattern in a condition, such as trial*.
func (u *Uses) matches(value string) bool {
	for _, c := range u.Conditions {
		if slices.ContainsFunc(c.Patterns, func(p caller.Pattern) bool { return p.Matches([]byte(value)) }) {
			return true
		}
	}
	return false
}
