//go:build e2e

package gateways

import "slices"

// The catalogue of setups. A new kind of mistake gets a row here, and a row with its correction.

// The recipes with long names.
const (
	envoyGRPC   = "Envoy over gRPC"
	envoyHTTP   = "Envoy over HTTP"
	extProc     = "Envoy's ext_proc"
	envoyFilter = "Envoy's ratelimit filter"
	caddyShort  = "Caddy, short configuration"
)

// Changes to the README's policy.
var (
	trustingNobody   = []string{"[127.0.0.1]", "[]"}
	trustingPrivate  = []string{"[127.0.0.1]", "[private]"}
	trustingBalancer = []string{"[127.0.0.1]", "[127.0.0.1, " + balancerIP + "]"}
	byUser           = []string{"key: [ip]", "attributes: { user: { header: X-User-Id } }\nkey: [user, ip]"}
	byPlan           = []string{"rules:", "attributes: { plan: { header: X-Plan } }\nrules:\n  paid: { when: { plan: pro }, limits: unlimited }"}
	byEmail          = []string{"rules:", "attributes: { email: { json: email } }\nrules:", "limits: 5/15m", "limits: 5/15m, key: [email]"}
	byOutcome        = []string{"limits: 5/15m", "limits: 5/15m, outcomes: 401"}
	mindingCase      = []string{"rules:", "ignore_case: false\nrules:"}
	belowAPI         = []string{"POST /login", "POST /api/login"}
)

// Places in the recipes.
const (
	nginxServer   = "listen 80;"
	nginxRoot     = "location / {"
	nginxApp      = "proxy_pass http://127.0.0.1:3000;"
	nginxToken    = "proxy_set_header Stint-Token "
	nginxAddress  = "proxy_set_header X-Forwarded-For    $remote_addr;"
	nginxMaps     = "upstream stint {"
	caddyRoute    = "route {"
	haproxyCheck  = "http-request lua.ask-stint"
	traefikChain  = "[no-upgrade, stint]"
	traefikOwn    = "    no-upgrade:"
	traefikFlags  = "--entryPoints.stint.address"
	envoyAppRoute = "route: { cluster: app }"
)

// Directives that the owner of an nginx already has.
const (
	nginxCache   = "proxy_cache_path cache keys_zone=c:1m; proxy_cache c; proxy_cache_valid 200 1m;"
	nginxRewrite = "rewrite ^/(.*)$ /v2/$1 last;"
	nginxAllow   = "satisfy any; allow 127.0.0.0/8; deny all;"
	nginxNoUser  = `proxy_set_header X-User-Id "";`
)

const (
	withPolicy = "{}"
	inCode     = `{"name": "api", "limits": "100/1m"}`
)

// directly stands for no further hop.
var directly = chain()

// adding is via with one insertion in front of a place.
func adding(name, place, text string, edits ...string) hop {
	return via(name, append(edits, place, text+"\n"+place)...)
}

// traefikWith puts a middleware named own into a router's chain.
func traefikWith(definition, order string) hop {
	return adding("Traefik", traefikOwn, "    own: "+definition, traefikChain, order)
}

// eachOf repeats a setup for several recipes. wrap turns a recipe into the setup's front.
func eachOf(w wiring, wrap func(hop) hop, names ...string) (all []wiring) {
	for _, name := range names {
		one := w
		one.name = name + " " + w.name
		one.front = wrap(via(name))
		all = append(all, one)
	}
	return all
}

func unchanged(h hop) hop { return h }

func behindBalancer(h hop) hop { return chain(balancer(""), h) }

func correctSetups() []wiring {
	var printed []string
	for _, r := range localRecipes() {
		if r.name != "ingress-nginx" && !r.failsClosed { // without snippets, it denies with 403
			printed = append(printed, r.name)
		}
	}
	return append(eachOf(wiring{name: "as printed"}, unchanged, printed...), []wiring{
		{name: "the ratelimit filter as printed", front: via(envoyFilter), imported: true},
		{name: "stint proxy", proxy: directly},
		{name: "stint proxy trusting nobody", proxy: directly, policy: trustingNobody},
		{name: "Go", front: goMiddleware},
		{name: "Express", front: express.with(withPolicy)},
		{name: "Fastify", front: fastify.with(withPolicy)},
		{name: "Hono", front: hono.with(withPolicy)},
		{name: "Flask", front: flask.with(withPolicy)},
		{name: "FastAPI", front: fastAPI.with(withPolicy)},
		{name: "Django", front: django.with(withPolicy)},
		{name: "limits in code", front: express.with(inCode), isAlone: true, skips: "checked"},

		{name: "nginx trusting private addresses", front: via("nginx"), policy: trustingPrivate},
		{name: "nginx behind a balancer",
			front: behindBalancer(adding("nginx", nginxServer, "set_real_ip_from "+balancerIP+"; real_ip_header X-Forwarded-For;"))},
		{name: "Envoy behind a balancer", front: behindBalancer(via(envoyGRPC)), policy: trustingBalancer},
		{name: "stint proxy behind a balancer", front: balancer(""), proxy: directly, policy: trustingBalancer},
		{name: "Flask behind a balancer", front: behindBalancer(flask.with(withPolicy)), policy: trustingBalancer},

		{name: "nginx removing the user", front: adding("nginx", nginxToken, nginxNoUser), policy: byUser},
		{name: "nginx setting the user", front: adding("nginx", nginxToken, "proxy_set_header X-User-Id ann;"), policy: byUser},
		{name: "Caddy removing the user", front: adding("Caddy", caddyRoute, "request_header -X-User-Id"), policy: byUser},
		{name: "HAProxy removing the user", front: adding("HAProxy", haproxyCheck, "http-request del-header X-User-Id"), policy: byUser},
		{name: "stint proxy distrusting the plan", proxy: directly, policy: byPlan},

		{name: "ext_proc with a body and a response", front: via(extProc), policy: slices.Concat(byEmail, byOutcome), unknown: "response"},
		{name: "stint proxy with a body and a response", proxy: directly, policy: slices.Concat(byEmail, byOutcome), unknown: "response"},
		{name: "Express with a body and a response", front: express.with(withPolicy), policy: slices.Concat(byEmail, byOutcome), unknown: "response"},

		{name: "Flask minding the case", front: chain(via("nginx"), flask.with()), policy: mindingCase},
		{name: "nginx with a prefix", policy: belowAPI, routes: []string{"POST /api/login"},
			front: via("nginx", nginxRoot, "location /api/ {", nginxApp, "proxy_pass http://127.0.0.1:3000/;")},
		{name: "nginx with a cache", front: adding("nginx", nginxMaps, nginxCache)},
		{name: "nginx with a rewrite", front: adding("nginx", nginxRoot, nginxRewrite)},
		{name: "nginx with satisfy any", front: adding("nginx", nginxServer, nginxAllow)},
		{name: "Traefik rewriting after the check", front: traefikWith("{ addPrefix: { prefix: /v2 } }", "[no-upgrade, stint, own]")},
	}...)
}

func mistakenSetups() []wiring {
	return slices.Concat(sharedAddresses(), forgeries(), missingChecks(), missedRules(), repeatedChecks(), otherMistakes())
}

func sharedAddresses() []wiring {
	return slices.Concat(
		eachOf(wiring{name: "is not trusted", policy: trustingNobody, fails: "address", warns: "shared-address"}, unchanged, "nginx", "Caddy", "HAProxy", "Traefik", envoyHTTP),
		eachOf(wiring{name: "counts its balancer", fails: "address"}, behindBalancer, "nginx", "Caddy", "HAProxy", "Traefik", envoyGRPC),
		[]wiring{
			{name: "stint proxy counts its balancer", front: balancer(""), proxy: directly, fails: "address", warns: "shared-address"},
			{name: "stint proxy counts a TCP balancer", front: overTCP, proxy: directly, policy: trustingNobody, fails: "address"},
			{name: "Go counts its balancer", front: behindBalancer(goMiddleware), fails: "address"},
			{name: "Express counts its balancer", front: behindBalancer(express.with(withPolicy)), fails: "address"},
			{name: "Flask counts its balancer", front: behindBalancer(flask.with(withPolicy)), fails: "address"},
		})
}

func forgeries() []wiring {
	byUserBehindBalancer := slices.Concat(byUser, trustingBalancer)
	return append(
		eachOf(wiring{name: "passes the user on", policy: byUser, fails: "headers"}, unchanged, "nginx", "Caddy", "HAProxy", "Traefik", envoyGRPC, extProc),
		[]wiring{
			{name: "nginx removes the user after the check", front: adding("nginx", nginxApp, nginxNoUser), policy: byUser, fails: "headers"},
			{name: "nginx inherits no header", front: adding("nginx", nginxServer, nginxNoUser), policy: byUser, fails: "headers"},
			{name: "nginx passes the user on from a private address", front: via("nginx"), policy: slices.Concat(byUser, trustingPrivate), fails: "headers"},
			{name: "Envoy trusts private clients", front: via(envoyGRPC), policy: trustingPrivate, fails: "headers"},
			{name: "nginx passes the plan on", front: via("nginx"), policy: byPlan, fails: "headers"},
			{name: "a balancer passes the user to stint proxy", front: balancer(""), proxy: directly, policy: byUserBehindBalancer, fails: "headers"},
			{name: "a balancer passes the user to Go", front: behindBalancer(goMiddleware), policy: byUserBehindBalancer, fails: "headers"},
			{name: "nginx passes the address on", front: via("nginx", nginxAddress, ""), fails: "address headers"},
			{name: "nginx trusts every address", fails: "headers",
				front: adding("nginx", nginxServer, "set_real_ip_from 0.0.0.0/0; real_ip_header X-Forwarded-For;")},
			{name: "nginx believes X-Real-IP", fails: "headers", front: adding("nginx", nginxServer, "set_real_ip_from 0.0.0.0/0;")},
			{name: "stint proxy trusts a TCP balancer", front: overTCP, proxy: directly, fails: "address headers"},
			{name: "Envoy has a hop too many", front: via(envoyGRPC), policy: []string{"[127.0.0.1]", "2"}, fails: "headers"},
		}...)
}

func missingChecks() []wiring {
	return append(
		eachOf(wiring{name: "has a wrong port", fails: "checked"}, atWrongPort, "nginx", caddyShort, "HAProxy", envoyGRPC, envoyHTTP, extProc),
		[]wiring{
			{name: "the ratelimit filter has a wrong port", front: atWrongPort(via(envoyFilter)), imported: true, fails: "checked"},
			{name: "the ratelimit filter has a wrong domain", front: via(envoyFilter), fails: "checked"},
			{name: "Go has a wrong port", front: atWrongPort(goMiddleware), isAlone: true, fails: "checked"},
			{name: "Express has a wrong port", front: atWrongPort(express.with(withPolicy)), isAlone: true, fails: "checked"},
			{name: "Flask has a wrong port", front: atWrongPort(flask.with(withPolicy)), isAlone: true, fails: "checked"},
			{name: "nginx has another location", front: adding("nginx", nginxRoot, "location /login { "+nginxApp+" }"), fails: "checked"},
			{name: "Caddy has another handle", front: adding("Caddy", caddyRoute, "handle /login {\nreverse_proxy 127.0.0.1:3000\n}"), fails: "checked"},
			{name: "HAProxy allows first", front: adding("HAProxy", haproxyCheck, "http-request allow if { path /login }"), fails: "checked"},
			{name: "Traefik lacks the middleware", front: via("Traefik", traefikChain, "[no-upgrade]"), fails: "checked"},
			{name: "nginx satisfies any", front: adding("nginx", nginxServer, nginxAllow, "satisfy all;", ""), fails: "checked"},
			{name: "nginx rewrites the check", front: via("nginx", "if ($uri = /_stint) { break; }", nginxRewrite), routes: []string{"GET /items"}, fails: "checked"},
			{name: "nginx caches the check", routes: []string{"GET /items"}, fails: "cache denial",
				front: adding("nginx", nginxMaps, nginxCache, "proxy_cache off;", "")},
			{name: "nginx caches the check by URL", fails: "cache",
				front: adding("nginx", nginxMaps, nginxCache+"proxy_cache_key $proxy_host$request_uri;", "proxy_cache off;", "")},
		}...)
}

func missedRules() []wiring {
	return []wiring{
		{name: "Caddy rewrites first", front: adding("Caddy", caddyRoute, "rewrite * /v2{uri}"), fails: "rules"},
		{name: "HAProxy rewrites first", front: adding("HAProxy", haproxyCheck, "http-request set-path /v2%[path]"), fails: "rules"},
		{name: "Traefik strips a prefix first", policy: belowAPI, routes: []string{"POST /api/login"}, fails: "rules",
			front: traefikWith("{ stripPrefix: { prefixes: [/api] } }", "[no-upgrade, own, stint]")},
		{name: "nginx sends the path of the check", front: via("nginx", "$request_uri", "$uri"), fails: "rules"},
		{name: "a balancer rewrites for stint proxy", front: balancer("rewrite ^ /v2$uri break;"), proxy: directly, policy: trustingBalancer, fails: "rules"},
		{name: "the ratelimit filter has an HTTP policy", front: via(envoyFilter), policy: []string{"name: api", "name: edge"}, fails: "rules"},

		{name: "the policy minds the case", front: chain(via("nginx"), express.with()), policy: mindingCase, fails: "spellings"},
		{name: "nginx has a prefix without a slash", policy: belowAPI, routes: []string{"POST /api/login"}, fails: "spellings",
			front: via("nginx", nginxRoot, "location /api {", nginxApp, "rewrite ^/api/?(.*) /$1 break;"+nginxApp)},
		{name: "the ratelimit filter has an exact path", front: via(envoyFilter, "{ safe_regex:", "{ path: /login } #"), imported: true, fails: "spellings"},
	}
}

func repeatedChecks() []wiring {
	return []wiring{
		{name: "stint proxy and Express both count", proxy: express.with(withPolicy), fails: "checked", warns: "counted-twice"},
		{name: "stint proxy and Go both count", proxy: goMiddleware, fails: "checked", warns: "counted-twice"},
		{name: "Caddy and Flask both count", front: chain(via("Caddy"), flask.with(withPolicy)), fails: "checked"},
		{name: "Traefik counts at its entry point too", front: adding("Traefik", traefikFlags, "--entryPoints.web.http.middlewares=stint@file"), fails: "checked"},
		{name: "Traefik retries first", routes: []string{"GET /busy"}, fails: "checked",
			front: traefikWith(`{ retry: { attempts: 2, status: ["503"] } }`, "[no-upgrade, own, stint]")},
		{name: "Envoy redirects internally", routes: []string{"GET /moved"}, isAlone: true, notes: "checked",
			front: via(envoyGRPC, envoyAppRoute, "route: { cluster: app, internal_redirect_policy: {} }")},
	}
}

func otherMistakes() []wiring {
	return []wiring{
		{name: "nginx denies with 403", front: via("nginx", "error_page 403 = @limited;", ""), fails: "denial"},
		{name: "ingress-nginx denies with 403", front: via("ingress-nginx"), fails: "denial"},
		{name: "Envoy denies with 403", front: via(envoyHTTP, "path_prefix: /v1/auth", "path_prefix: /v1/auth;deny_status=403"), fails: "denial"},
		{name: "nginx denies with 500", front: via("nginx", "?deny_status=403", ""), fails: "denial"},
		{name: "a balancer hides Retry-After", front: balancer("proxy_hide_header Retry-After;"), proxy: directly, policy: trustingBalancer, fails: "denial"},
		{name: "nginx sends no body", front: via("nginx"), policy: byEmail, fails: "body"},
		{name: "Envoy sends no body", front: via(envoyGRPC), policy: byEmail, fails: "body"},
		{name: "nginx shows no response", front: via("nginx"), policy: byOutcome, fails: "response", warns: "no-response"},
		{name: "Envoy shows no response", front: via(envoyGRPC), policy: byOutcome, fails: "response", warns: "no-response"},
		{name: "nginx forwards h2c", front: via("nginx", "Upgrade    $websocket_upgrade", "Upgrade $http_upgrade"), fails: "tunnel"},
		{name: "HAProxy does not check WebSockets", fails: "tunnel",
			front: adding("HAProxy", haproxyCheck, "http-request allow if { hdr(Upgrade) -i websocket }")},
		{name: "Caddy forwards h2c", front: via("Caddy", "request_header @tunnel -Upgrade", ""), fails: "tunnel"},
		{name: "Traefik forwards h2c", front: via("Traefik", traefikChain, "[stint]"), fails: "tunnel"},
	}
}
