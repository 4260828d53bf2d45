//go:build e2e

package gateways

import (
	"path/filepath"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// Kong and APISIX are nginx with its Lua module. No package of either can be installed, so their
// recipes run in Debian's build of that module, with the stand-ins of testdata/lua.

// runLua starts nginx with a stand-in, which gets the page's configuration.
func (s *setup) runLua(standIn string, config object) proc.Spec {
	s.t.Helper()
	modules, err := filepath.Abs("testdata/lua")
	if err != nil {
		s.t.Fatal(err)
	}
	kit.WriteFile(s.t, filepath.Join(s.dir, "config.json"), toJSON(s.t, config))
	site := replace(s.t, testdata(s.t, "lua/nginx.conf"), "MODULES", modules, "DIRECTORY", s.dir, "STAND_IN", standIn)
	spec := s.runNginx(s.nginxSite(site))
	load := "load_module " + filepath.Join(filepath.Dir(luaModule), "ndk_http_module.so") + ";\nload_module " + luaModule + ";\n"
	s.editNginx("daemon off;", load+"daemon off;")
	return spec
}

func kong(s *setup) proc.Spec {
	page := replace(s.t, s.block("yaml", 0), "stint:7070/v1/auth", s.services["checks"].Address+"/v1/auth?timeout_ms=9000")
	config := at(parse(s.t, page), "plugins", 0, "config")
	if s.failsClosed {
		merge(s.t, config, s.advice("fail_open: false"))
	}
	handler := replace(s.t, kit.RecipeFile(s.t, "kong/handler.lua"), "set_timeouts(2000, 1000, 2000)", "set_timeouts(10000, 10000, 10000)")
	kit.WriteFile(s.t, filepath.Join(s.dir, "handler.lua"), handler)
	kit.WriteFile(s.t, filepath.Join(s.dir, "schema.lua"), kit.RecipeFile(s.t, "kong/schema.lua"))
	return s.runLua("kong", config)
}

// apisix runs the guide's route. The route needs its function, because forward-auth reads only the first
// value of the first 100 headers, and takes a control character in a header for an outage.
func apisix(s *setup) proc.Spec {
	page := replace(s.t, s.file("apisix.yaml"),
		"127.0.0.1:7070/v1/auth", s.services["checks"].Address+"/v1/auth?timeout_ms=9000", "timeout: 2000", "timeout: 10000")
	route := at(parse(s.t, page), "routes", 0)
	if s.variant == forBodies {
		merge(s.t, at(route, "plugins", "forward-auth"), s.advice("request_method: POST"))
	}
	return s.runLua("apisix", route)
}
