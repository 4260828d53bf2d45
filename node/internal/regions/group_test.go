package regions

import (
	"fmt"
	"testing"
)

// groupOf returns the profile of a region whose group has members that began at these times.
func groupOf(changes int, began ...int64) profile {
	p := profile{Region: "third", Since: began[0]}
	p.Count = changes
	for _, since := range began {
		p.Joins = append(p.Joins, fmt.Sprint("region/run/", since))
	}
	return p
}

func TestVerdictsOnAMerge(t *testing.T) {
	production, trial, empty := groupOf(1, 9), groupOf(1, 20), groupOf(0, 30)
	admitting := production
	admitting.Admits = true
	for name, x := range map[string]struct {
		a, b   profile
		others []profile
		want   verdict
	}{
		"a new region":                         {production, empty, nil, mayMerge},
		"a trial":                              {production, trial, nil, needsConsent},
		"a trial with consent":                 {admitting, trial, []profile{groupOf(0, 1)}, mayMerge},
		"members of one group":                 {groupOf(1, 9, 20), trial, nil, mayMerge},
		"two groups that know the same region": {groupOf(1, 9, 30), groupOf(1, 20, 30), nil, needsConsent},
		"a new region meets a trial":           {trial, empty, []profile{groupOf(0, 9)}, awaitsOlder},
		"it meets production beside a trial":   {production, empty, []profile{trial}, mayMergeSoon},
		"it meets a member of a larger group":  {groupOf(1, 9, 20), empty, []profile{groupOf(1, 9, 20)}, mayMerge},
		"two new regions beside production":    {groupOf(0, 20), empty, []profile{production}, mayMerge},
	} {
		x.a.Others = x.others
		here, _ := judge(&x.a, &x.b)
		there, _ := judge(&x.b, &x.a)
		if here != x.want || there != x.want {
			t.Errorf("%s: judge() = %d here and %d there, want %d", name, here, there, x.want)
		}
	}
}
