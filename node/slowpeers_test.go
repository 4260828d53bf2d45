package node

import (
	"fmt"
	"testing"
)

func TestSlowMembers(t *testing.T) {
	for _, c := range []struct {
		all  []ResponseCounts
		want string
	}{
		{nil, "[]"},
		{[]ResponseCounts{{"b", 100, 1000}, {"a", 2, 1000}}, "[{b 100 1000}]"},
		{[]ResponseCounts{{"b", 100, 1000}, {"a", 90, 1000}}, "[]"}, // this node, or the network
		{[]ResponseCounts{{"b", 40, 1000}, {"a", 0, 1000}}, "[]"},
		{[]ResponseCounts{{"b", 40, 49}, {"a", 0, 1000}}, "[]"},
		{[]ResponseCounts{{"b", 100, 1000}}, "[{b 100 1000}]"}, // there is no other one to compare it with
		{[]ResponseCounts{{"c", 60, 1000}, {"b", 500, 1000}, {"a", 0, 1000}}, "[{b 500 1000} {c 60 1000}]"},
	} {
		if got := fmt.Sprint(slowMembers(c.all)); got != c.want {
			t.Errorf("%v: %s are slow, want %s", c.all, got, c.want)
		}
	}
}
