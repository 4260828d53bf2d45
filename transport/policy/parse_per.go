package policy

import (
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file rejects the settings that cannot apply to a rule with `per: message`.

// checkPer rejects what has no meaning for a message. seen has the rule's fields.
func (d *parser) checkPer(r *Rule, seen map[string]*yaml.Node) {
	if r.Per != spec.PerMessage || r.Unlimited {
		return
	}
	const own = "move it to a rule without per: message"
	if at := seen["descriptor"]; at != nil {
		d.Errorf(at, "use match", "descriptor cannot be combined with per: message, because Envoy does not report messages")
	}
	if at := seen["outcomes"]; at != nil {
		d.Errorf(at, own, "outcomes cannot be combined with per: message, because a message has no response status")
	}
	if r.Cost.Response.Known() {
		d.Errorf(seen["cost"], own, "cost: answer cannot be combined with per: message, because a message has no response")
	}
	if cost.HasConcurrencyLimit(r.AllLimits()) {
		d.Errorf(seen["per"], "limit the open streams in a rule without per: message",
			"a concurrency limit cannot be combined with per: message, because a message has no duration")
	}
	if slices.ContainsFunc(r.Cost.Value.LeafSources, request.IsOfBody) {
		d.Errorf(seen["cost"], "cost: { expr: message.size }", "the cost of a message cannot come from the request body: %s", spec.UnreadPayloads)
	}
	needsBody := func(k *callers.Key) bool { return slices.ContainsFunc(*k, d.Callers.IsOnlyOfBody) }
	if len(r.Keys) > 0 && yamlfile.Every(r.Keys, needsBody) {
		d.Errorf(r.KeyAt(0), "count by a header, the URL or ip", "rule %s counts by the request body: %s", yamlfile.Quote(r.Name), spec.UnreadPayloads)
	}
}
