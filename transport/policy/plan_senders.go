package policy

import (
	"bytes"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
)

// A SenderSampler receives a sample of the credentials and addresses behind the keys that rules
// count by. Its methods must be safe for concurrent use.
type SenderSampler interface {
	// Pick decides whether a request is in the sample. It returns the number of requests that this
	// one represents, or 0. It is called for every request.
	Pick() (weight uint32)
	// Add records one key of a picked request. secret is the request's first secret attribute, such
	// as api_key=sha256:1ec1c26b50d5d3c5, and address is its ip attribute. Either may be empty. Add
	// must not retain them.
	Add(key, secret, address []byte, weight uint32, allowed bool)
}

// A tenantSampler is a SenderSampler that also wants to know who shares a key, as a tenant or by the
// other keys of the request, and where a table lists the secret.
type tenantSampler interface {
	AddOfTenant(key, tenant, secret, address []byte, keys [][]byte, row string, weight uint32, allowed bool)
}

// SetSenderSampler makes [Policy.Tally] report the requests that the sampler picks.
func (p *Policy) SetSenderSampler(sampler SenderSampler) { p.senders.Store(&sampler) }

// A sender is kept from Plan, which has the request, until Tally, which has the verdict.
type sender struct {
	weight          uint32 // 0 if the request is not in the sample
	secret, address []byte
	row             string   // see callers.Lookup.RowOf
	keys            [][]byte // of all checks; a buffer of reportSender
}

func (plan *Plan) pickSender() {
	s := &plan.sender
	s.weight = 0
	sampler := plan.policy.senders.Load()
	if sampler == nil || len(plan.Checks)+len(plan.unlimited) == 0 {
		return
	}
	s.weight = (*sampler).Pick()
	if s.weight == 0 {
		return
	}
	s.address, _ = plan.lookup.AppendKey(s.address[:0], &byAddress, nil, false)
	s.secret, s.row = plan.appendSecret(s.secret[:0])
}

// appendSecret appends the first secret attribute by which an operator can block the request. It
// also returns its row in a table.
func (plan *Plan) appendSecret(dst []byte) (secret []byte, row string) {
	l := &plan.lookup
	for i := range l.Attributes {
		if a := &l.Attributes[i]; !a.Secret || a.DependsOnPath || l.NeedsBody(i) {
			continue
		}
		key, ok := l.AppendKey(dst, &callers.Alternative{Parts: callers.Key{i}}, nil, false)
		if !ok {
			continue
		}
		if hashed := plan.policy.HashedKey(key[len(dst):]); hashed != nil { // it came from a plain source
			return append(dst, hashed...), l.RowOf(i)
		}
		return key, l.RowOf(i)
	}
	return dst, ""
}

func (p *Policy) reportSender(plan *Plan, allowed bool) {
	s := &plan.sender
	if s.weight == 0 {
		return
	}
	sampler := *p.senders.Load()
	byTenant, wantsTenants := sampler.(tenantSampler)
	s.keys = s.keys[:0]
	for i := range plan.Checks {
		s.keys = append(s.keys, plan.Checks[i].Key)
	}
	for i := range plan.Checks {
		switch key := plan.Checks[i].Key; {
		case HasKey(plan.Checks[:i], key):
		case wantsTenants:
			byTenant.AddOfTenant(key, tenantOf(plan.Checks[i:], key), s.secret, s.address, s.keys, s.row, s.weight, allowed)
		default:
			sampler.Add(key, s.secret, s.address, s.weight, allowed)
		}
	}
	s.weight = 0
}

// reportUnlimitedSender reports a request that only unlimited rules count. It has no check, so
// integrations do not call Tally for it.
func (plan *Plan) reportUnlimitedSender() {
	s := &plan.sender
	if s.weight == 0 || len(plan.Checks) > 0 || plan.IsPeek {
		return
	}
	sampler, key := *plan.policy.senders.Load(), plan.unlimited[0].Key
	if byTenant, ok := sampler.(tenantSampler); ok {
		byTenant.AddOfTenant(key, nil, s.secret, s.address, nil, s.row, s.weight, true)
	} else {
		sampler.Add(key, s.secret, s.address, s.weight, true)
	}
	s.weight = 0
}

// tenantOf returns the name of the first tenant among the checks of a key, or nil.
func tenantOf(checks []transport.Check, key []byte) []byte {
	for i := range checks {
		if c := &checks[i]; c.Tenant != nil && bytes.Equal(c.Key, key) {
			return c.Tenant.Name
		}
	}
	return nil
}

// HashedKey returns the key by which operators name the caller of a rule's key, if it has a plain
// value of an attribute that also has a secret source. For any other key it returns nil.
func (p *Policy) HashedKey(key []byte) []byte {
	if !p.identity.HasMixedAttribute(key) {
		return nil
	}
	name, ok := p.identity.ParseName(string(key))
	if !ok {
		return nil
	}
	plan, caller := p.Assume(name, true, 0)
	defer plan.lookup.End()
	if hashed := plan.lookup.KeyOf(caller, caller.Written); hashed != string(key) {
		return []byte(hashed)
	}
	return nil
}

var byAddress = callers.Alternative{Parts: callers.Key{callers.IPAttribute}}
