//go:build e2e && long

package gateways

import (
	"net/http"
	"os/exec"
	"testing"

	"github.com/stint-limiter/stint/bench/internal/prereq"
)

var (
	rails   = framework{"Rails", "ruby shop.rb PORT", "/login.json"}
	laravel = framework{"Laravel", "php -S 127.0.0.1:PORT shop.php", "/index.php/login"}
)

func needRailsAndLaravel(t *testing.T) {
	t.Helper()
	for _, probe := range [][]string{{"ruby", "-e", `gem "railties"`}, {"php", "-r", `require "Illuminate/autoload.php";`}} {
		if out, err := exec.CommandContext(t.Context(), probe[0], probe[1:]...).CombinedOutput(); err != nil {
			prereq.Missing(t, "Rails or Laravel is missing: run .ci/clients/install --long as root: %v: %s", err, out)
		}
	}
}

func TestSpellingsOfRailsAndLaravel(t *testing.T) {
	needRailsAndLaravel(t)
	for _, f := range []framework{rails, laravel} {
		t.Run(f.name, func(t *testing.T) { runSpellings(t, f, true) })
	}
	t.Run("Rails takes the suffix of a stylesheet for a format", func(t *testing.T) {
		proxy := startProxy(t, routesPolicy, rails.start(t, nil)).address
		expectLimit(t, proxy, request{method: http.MethodGet, target: "/items.css"}, "/items")
	})
}
