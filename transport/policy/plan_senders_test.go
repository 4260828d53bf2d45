package policy_test

import (
	"fmt"
	"slices"
	"testing"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

type fakeSampler struct {
	weight  uint32
	samples []string
}

func (s *fakeSampler) Pick() uint32 { return s.weight }

func (s *fakeSampler) Add(key, secret, address []byte, weight uint32, allowed bool) {
	s.samples = append(s.samples, fmt.Sprintf("%s|%s|%s|%d|%v", key, secret, address, weight, allowed))
}

// The sampler gets each key once, with the hash of a secret that no rule counts by.
func TestTallyReportsSenders(t *testing.T) {
	p := policytest.Parse(t, `
name: p
client_ip: { trusted_proxies: [] }
attributes:
  password: { form: password, secret: true }
  token:    [{ header: X-Token, secret: true }, { header: X-Plain }]
  team:     { query: team }
rules:
  calls: { key: [team], limits: 10/1m }
  cost:  { key: [team], limits: 99/1h, cost: 2 }
`)
	for _, test := range []struct {
		name   string
		weight uint32
		parts  []string
		want   []string
	}{
		{"picked", 4, []string{"X-Token: abc"}, []string{"team=a|token=" + hashOf("", "abc") + "|ip=192.0.2.1|4|true"}},
		{"secret in the body", 1, []string{"Content-Type: application/x-www-form-urlencoded", "body password=x"},
			[]string{"team=a||ip=192.0.2.1|1|true"}},
		{"plain source", 1, []string{"X-Plain: abc"}, []string{"team=a|token=" + hashOf("", "abc") + "|ip=192.0.2.1|1|true"}},
		{"not picked", 0, []string{"X-Token: abc"}, nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			sampler := &fakeSampler{weight: test.weight}
			p.SetSenderSampler(sampler)
			var plan Plan
			if err := p.Plan(policytest.NewRequest(t, "POST /?team=a", test.parts...), policytest.Now, &plan); err != nil {
				t.Fatal(err)
			}
			p.Tally(&plan, nil, &response.Answer{Allowed: true})
			if !slices.Equal(sampler.samples, test.want) {
				t.Errorf("the samples are %q, want %q", sampler.samples, test.want)
			}
		})
	}
}
