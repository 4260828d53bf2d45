package policy

import (
	"errors"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file parses a rule's `lockout`.

const lockoutHint = "lockout: 1h, or lockout: [2m, 1h, 3d]"

// lockoutNodes is the `lockout` field as it is written.
type lockoutNodes struct {
	durations *yaml.Node
	resets    bool
}

var lockoutFields = []yamlfile.Field[*parser, *lockoutNodes]{
	yamlfile.MapKey("for", func(d *parser, l *lockoutNodes, key, val *yaml.Node) { l.durations = val }).
		Takes(lockoutsSchema).Required().
		Doc("How long the lockout lasts, or up to four increasing durations for repeated violations."),
	yamlfile.FlagKey[*parser]("reset", func(l *lockoutNodes) *bool { return &l.resets }).
		Doc("With `true`, the exceeded limit starts at zero when the lockout ends. Default: `false`."),
}

func readLockout(d *parser, r *Rule, key, val *yaml.Node) {
	written := lockoutNodes{durations: val}
	if val.Kind == yaml.MappingNode {
		seen := yamlfile.Fields(d, val, "lockout", lockoutFields, &written)
		if seen["for"] == nil {
			d.Errorf(val, "lockout: { for: 15m, reset: true }", "lockout is missing for, which sets its duration")
			return
		}
		r.At.LockoutReset = seen["reset"]
	}
	var times []string
	for _, s := range d.Texts(written.durations, "lockout", lockoutHint) {
		times = append(times, s)
	}
	text := "1/1s lockout=" + strings.Join(times, "/")
	if written.resets {
		text += "+reset"
	}
	l, err := bucket.Parse(text)
	switch bad := new(bucket.ParseError); {
	case len(times) == 0:
	case errors.As(err, &bad):
		d.Errorf(written.durations, lockoutHint, "lockout: %s", bad.Msg)
	case r.Unlimited || r.Blocked || yamlfile.Every(r.Limits, func(l *transport.Limit) bool { return cost.IsConcurrencyLimit(*l) }):
		d.Errorf(key, "", "lockout has no effect: rule %s has no rate limit that a caller can exceed", yamlfile.Quote(r.Name))
	default:
		r.Lockout = l.Lockout
	}
}
