package admin

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/access"
)

// Each page has a row in access.Routes, and each row there for this port has a page.
func TestRoutesHaveARole(t *testing.T) {
	routes := (&api{Config: withDefaults(Config{})}).routes()
	for pattern := range routes {
		if _, listed := access.Routes[pattern]; !listed {
			t.Errorf("%s is not in access.Routes, so nobody may use it", pattern)
		}
	}
	for route := range access.Routes {
		if _, there := routes[route]; !there && strings.Contains(route, " ") {
			t.Errorf("access.Routes has %s, which is no page", route)
		}
	}
}
