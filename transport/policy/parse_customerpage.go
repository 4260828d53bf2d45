package policy

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A RuleLabel says how the customer page presents a rule. Fields that the policy omits are zero.
type RuleLabel struct {
	// Title replaces the rule's name.
	Title string
	// Unit names what the rule's hits stand for, such as "tokens" or "USD".
	Unit string
	// HitsPerUnit is the number of hits in one Unit, a power of ten.
	HitsPerUnit int64
}

// CustomerPage is the section customer_page. It has no effect on decisions.
type CustomerPage struct {
	Provider string
	Customer []int // the attribute with the customer's name, if any
	Rules    map[string]RuleLabel
}

// maxLabel is the maximum length of a name on the customer page, in characters.
const maxLabel = 80

var customerPageFields = []yamlfile.Field[*parser, *CustomerPage]{
	yamlfile.TextKey("provider", func(d *parser, c *CustomerPage, val *yaml.Node, text string) { c.Provider = d.checkLabel(val, text) }).
		Doc("The name of your company or API."),
	yamlfile.TextKey("customer", readCustomerName).
		Doc("The attribute with the customer's name, usually a column of a table. Default: the value of the key."),
	yamlfile.MapKey("rules", readRuleLabels).Takes(schema.MapOf(yamlfile.Object(ruleLabelFields))).
		Doc("A `title` for each rule, and optionally the `unit` of its hits and the number of `hits_per_unit`."),
}

var ruleLabelFields = []yamlfile.Field[*parser, *RuleLabel]{
	yamlfile.TextKey("title", func(d *parser, l *RuleLabel, val *yaml.Node, text string) { l.Title = d.checkLabel(val, text) }).
		Doc("The heading that replaces the rule's name."),
	yamlfile.TextKey("unit", func(d *parser, l *RuleLabel, val *yaml.Node, text string) { l.Unit = d.checkLabel(val, text) }).
		Doc("What the rule's hits stand for, such as `tokens` or `USD`."),
	yamlfile.TextKey("hits_per_unit", readHitsPerUnit).Takes(schema.Schema{Type: schema.Types{"integer"}}).
		Doc("The number of hits in one unit, a power of ten. Default: 1."),
}

func readCustomerPage(d *parser, p *Policy, _, val *yaml.Node) {
	yamlfile.Fields(d, val, "customer_page", customerPageFields, &p.customerPage)
}

func (d *parser) checkLabel(at *yaml.Node, text string) string {
	if utf8.RuneCountInString(text) > maxLabel {
		d.Errorf(at, "", "a name on the customer page must have at most %d characters", maxLabel)
	}
	return text
}

func readCustomerName(d *parser, c *CustomerPage, val *yaml.Node, name string) {
	attribute, found := d.Attribute(val, "customer")
	if !found {
		return
	}
	if d.p.identity.Attributes[attribute].IsMarkedSecret() {
		d.Errorf(val, "use a column of a table", "customer: %s is secret, so it cannot be shown", name)
	}
	c.Customer = []int{attribute}
}

func readRuleLabels(d *parser, c *CustomerPage, _, val *yaml.Node) {
	if val.Kind != yaml.MappingNode {
		d.Errorf(val, "rules: { calls: { title: API calls } }", "customer_page.rules must be a map of rule names to labels")
		return
	}
	names := yamlfile.TextsOf(d.p.rules, func(r **Rule) string { return (*r).Name })
	c.Rules = map[string]RuleLabel{}
	d.Entries(val, "customer_page.rules", "rule ", func(name, val *yaml.Node) {
		if !slices.Contains(names, name.Value) {
			d.Errorf(name, "the rules are: "+strings.Join(names, ", "), "customer_page: unknown rule %s", yamlfile.Quote(name.Value))
		}
		var label RuleLabel
		seen := yamlfile.Fields(d, val, "the label of a rule", ruleLabelFields, &label)
		if at := seen["hits_per_unit"]; at != nil && seen["unit"] == nil {
			d.Errorf(at, "unit: USD", "hits_per_unit requires unit")
		}
		c.Rules[name.Value] = label
	})
}

// readHitsPerUnit accepts only powers of ten, so that every amount has an exact decimal form.
func readHitsPerUnit(d *parser, l *RuleLabel, val *yaml.Node, text string) {
	hits, err := strconv.ParseInt(text, 10, 32)
	if err != nil || strings.TrimRight(text, "0") != "1" {
		d.Errorf(val, "hits_per_unit: 1000000", "hits_per_unit must be a power of ten from 1 to 1000000000")
	}
	l.HitsPerUnit = hits
}

func (m *canonicalWriter) customerPage(p *Policy) {
	page := &p.customerPage
	m.unlessDefault("provider", page.Provider, "")
	for _, attribute := range page.Customer {
		m.line("customer", p.identity.Attributes[attribute].Name)
	}
	for _, name := range slices.Sorted(maps.Keys(page.Rules)) {
		label := page.Rules[name]
		m.line("label", name, label.Title, label.Unit, strconv.FormatInt(label.HitsPerUnit, 10))
	}
}
