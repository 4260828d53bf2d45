# Stint. `make run` starts a cluster, `make test` runs the tests, `make help` lists the rest.
GO      ?= go
VERSION ?= $(shell cat cmd/stint/version.txt)
LDFLAGS  = -s -w -X main.version=$(VERSION)
IMAGE   ?= stint:latest
# The files that repeat the version.
VERSIONED = docs/deploy/chart/Chart.yaml pyproject.toml package.json
# bench is a module of its own, which ./... does not match.
PACKAGES = ./... ./bench/...
# These packages simulate whole nodes, which is several times as fast with 127 partitions. The targets sim,
# conformance and ledger also run them with the real number.
SIMULATED = ./node ./node/internal/conformance ./node/internal/laws ./node/internal/ledger
FEW = -tags fewpartitions
UNSIMULATED = $(filter-out $(shell $(GO) list $(SIMULATED)),$(shell $(GO) list $(PACKAGES)))
SKIP_LARGER = -skip '^($(shell grep ^Test .ci/larger-tests | paste -sd '|' -))$$'
# The tests of the benchmark harness would compile a Redis client and a plotter. bench/linearizability tests the product.
SKIP_HARNESS = $(filter-out %/linearizability,$(shell $(GO) list ./bench/...))
# The packages whose code or tests start a goroutine. CI runs the race detector on these and the simulations.
STARTS_GOROUTINES = $(shell git grep -lE '^[[:space:]]*go [a-z]|\.Go[^[:alnum:]]' -- '*.go' | sed -E 's|^|%/stint/|; s|/[^/]+$$||')
CONCURRENT = $(filter $(sort $(STARTS_GOROUTINES)),$(UNSIMULATED))
# go test runs one package for each core. With few cores, those that wait would leave them idle.
OVERLAP = $(if $(filter 1 2 3,$(shell getconf _NPROCESSORS_ONLN)),-p 4)
# The slow targets that CI runs come last, because they are the least likely to fail.
RELEASE_CHECKS = lint docs test-all release installs conformance ledger sim faults hostile fuzz openapi long gubernator manifest soak \
	race e2e containers kubernetes
# $(call size,USUAL,DEEP) is the default size of a long suite. DEEP=1 selects the second.
size = $(if $(DEEP),$(2),$(1))
# $(call tagged_tests,TAG,DIR) matches the tests of a package that need a build tag.
long_tests = $(call tagged_tests,long,$(1))
tagged_tests = ^($(shell grep -l '^..go:build.* $(1)' $(2)/*_test.go | xargs grep -ho '^func Test[[:alnum:]_]*' | cut -c 6- | paste -sd '|' -))$$
comma = ,
# The Compose plugin if it is installed, else the older standalone program.
COMPOSE ?= $(shell docker compose version >/dev/null 2>&1 && echo docker compose || echo docker-compose)

# Every target compiles as the released binary is compiled, so they can share cached packages. That binary is
# stripped, so the compiler need not write debug information.
export CGO_ENABLED = 0
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -gcflags=all=-dwarf=false
# Less garbage collection in the compiler shortens the first build. The output is the same, and so are the
# settings under which tests run.
LESS_GC = -toolexec 'env GOGC=off GOMEMLIMIT=1GiB'
# The benchmarks and the large libraries that only they or tests import take a third less time to compile without optimization.
NOT_SHIPPED = ./bench/... github.com/redis/... github.com/go-analyze/... golang.org/x/image/... github.com/getkin/... go/types
UNOPTIMIZED = $(foreach pattern,$(NOT_SHIPPED),'-gcflags=$(pattern)=-dwarf=false -N -l')
BUILD = $(GO) build $(LESS_GC)
RACE = CGO_ENABLED=1 $(GO) test $(LESS_GC) -vet=off -race

.PHONY: help build run test e2e race lint flaky long sim conformance faults hostile fuzz gubernator reference screenshots version docs manifest kubernetes release vulncheck bench bench-all image compose clean
.PHONY: test-all test-smoke test-simulated test-unsimulated race-simulated race-compiled race-concurrent containers ledger soak openapi installs everything

help: ## list the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t12

build: ## build bin/stint, a static binary
	$(BUILD) -ldflags '$(LDFLAGS)' -o bin/stint ./cmd/stint

run: build ## start three nodes on loopback, show that they share a limit, and keep them running
	@$(BUILD) -o bin/demo ./bench/demo/run
	@bin/demo -stint bin/stint

# The simulations only compute, and many other tests mostly wait, so the two halves run at the same time.
test: ## unit tests, models and the quicker simulations, and a smoke test of three real nodes
	@$(MAKE) --no-print-directory -j2 test-simulated test-unsimulated test-smoke

test-all: ## make test, with the larger simulations that .ci/larger-tests lists, and the tests of the benchmark harness
	@$(MAKE) --no-print-directory test SKIP_LARGER= SKIP_HARNESS=

test-smoke:
	$(GO) test $(LESS_GC) -vet=off -count=1 -tags e2e ./bench/e2e/smoke

# make lint runs vet. Here it would first analyze every dependency, which is slow with an empty cache.
# In simulated time, goroutines mostly wake each other. That takes a quarter less CPU on one processor than on two.
test-simulated:
	@$(GO) test $(LESS_GC) -vet=off $(SKIP_LARGER) $(FEW) -cpu 1 -timeout 20m $(SIMULATED)

test-unsimulated:
	@$(GO) test $(LESS_GC) $(UNOPTIMIZED) -vet=off $(SKIP_LARGER) $(OVERLAP) -timeout 20m $(filter-out $(SKIP_HARNESS),$(UNSIMULATED))

e2e: ## end-to-end tests with real processes
	$(GO) test $(LESS_GC) -vet=off -count=1 -tags e2e -p 1 -timeout 30m ./bench/...
	$(GO) test -vet=off -count=1 -tags e2e,fewpartitions -timeout 30m -run TestTheGuides ./node/internal/ledger
	$(GO) test -vet=off -count=1 -tags e2e -run TestConfigurationsOfThePage ./transport/protocol/envoy/authz

containers: ## the deployment tests that run the image, the Compose files and the chart in Docker or Podman
	@.ci/engine true
	@$(GO) list -deps -test -tags e2e,containers ./cmd/stint ./bench/e2e/deploy >/dev/null # it downloads what the tests compile
	@$(GO) -C .ci/manifests build -o /dev/null .
	@GOWORK=off $(GO) tool -n -modfile=.ci/packages/nfpm.mod nfpm >/dev/null
	.ci/engine --compose $(GO) test -count=1 -tags e2e,containers -timeout 20m -run '$(call tagged_tests,containers,bench/e2e/deploy)' ./bench/e2e/deploy $(ARGS)

race: ## unit tests with the race detector (needs a C compiler)
	$(RACE) $(FEW) -timeout 1h $(SIMULATED)
	@$(RACE) -timeout 1h $(UNSIMULATED)

# CI runs the next three. They leave out the larger tests, which take many minutes with the race detector, and the laws,
# which send one request at a time.
race-simulated:
	@$(RACE) $(SKIP_LARGER) $(FEW) -timeout 1h $(filter-out %/laws,$(SIMULATED))

race-compiled:
	@CGO_ENABLED=1 $(GO) list $(LESS_GC) -race -export -deps -test $(CONCURRENT) >/dev/null

race-concurrent:
	@$(RACE) $(SKIP_LARGER) -timeout 30m $(CONCURRENT)

lint: ## golangci-lint on source and tests, linters and type checkers on the Python and JavaScript clients, then govulncheck (5 min, the first time)
	@.ci/lint

flaky: ## repeat SUITE (default test) RUNS times (default 10) beside BUSY busy loops (default 0), and stop at the first failure
	@.ci/flaky $(or $(SUITE),test) $(or $(RUNS),10) $(or $(BUSY),0)

long: ## the end-to-end tests that take minutes each: every alert, LiteLLM, the whole oracle, every starter policy and setup at the gateways, the clients on other runtimes and library versions, the pages in Firefox and LibreOffice, and the harness with envoyproxy/ratelimit
	$(GO) test -count=1 -tags e2e,long -p 1 -timeout 1h ./bench ./bench/overload ./bench/e2e/monitoring ./bench/e2e/litellm ./bench/e2e/oracle
	$(GO) test -count=1 -tags e2e,long -timeout 1h -run "EveryStarter|Setups|UnderAScanner|ReportsHave" ./bench/e2e/gateways
	$(GO) test -count=1 -tags e2e,long -run LastReplicas ./bench/e2e/persistence
	$(GO) test -count=1 -tags e2e,long -timeout 1h -run '$(call long_tests,bench/e2e/clients)' ./bench/e2e/clients
	$(GO) test -count=1 -tags e2e,long -timeout 1h -run '$(call long_tests,bench/e2e/compat)' ./bench/e2e/compat
	$(GO) test -count=1 -tags e2e,long -timeout 1h -run '$(call long_tests,bench/e2e/operator)' ./bench/e2e/operator

sim: SEEDS ?= $(call size,3,300)
sim: MEMBERS ?= $(call size,24,24$(comma)100)
sim: ## the tests with the tag long: the counter models at their full count, orders of starts, the ownership protocol, CEL conformance, SEEDS schedules per fault class, then clusters of MEMBERS nodes. MEMBERS=300 RESTART=0 restarts all of 300 nodes and takes hours
	$(GO) test -tags long -timeout 12h ./bucket/... ./transport/policy/expr
	$(GO) test -tags long ./node/internal/cluster/roster ./node/internal/usage/usagehistory
	$(GO) test -timeout 3h ./node/internal/cluster/side -schedules $(call size,200,5000)
	$(GO) test -tags long,fewpartitions -timeout 3h ./node/server -run '$(call long_tests,node/server)' -schedules $(call size,4,100)
	$(GO) test -tags long -timeout 12h ./node/internal/cluster/hold $(call size,-skip TestRulesMatrix -sim.seeds 40,)
	$(GO) test -tags long,fewpartitions -timeout 12h ./node -v -sim.seeds $(SEEDS)
	$(GO) test -timeout 1h ./node
	$(GO) test -tags long -timeout 12h ./node -v -run TestLarge -sim.members $(MEMBERS) -sim.restart $(or $(RESTART),3) -sim.patience $(or $(PATIENCE),1)

conformance: ## compare POLICIES generated policies with the reference model
	$(GO) test $(FEW) -v -timeout 3h ./node/internal/conformance -policies $(or $(POLICIES),$(call size,1000,20000))
	$(GO) test -timeout 20m ./node/internal/conformance -run ClustersAgree

ledger: ## audit SEEDS simulations of overlapping requests against the ledger of their clients and backend, and FAULT_SEEDS for each class of fault
	$(GO) test $(FEW) -timeout 3h ./node/internal/ledger -seeds $(or $(SEEDS),$(call size,200,2000)) -fault-seeds $(or $(FAULT_SEEDS),$(call size,20,300)) \
		-region-seeds $(call size,3,25) -cut $(call size,10m,1h) -deploy-every 1
	$(GO) test -timeout 20m ./node/internal/ledger

soak: ## real proxies in two joined regions under mixed load, restarts and pushes for SOAK, audited against their backend's ledger
	$(GO) test -count=1 -tags e2e,long -v -timeout 0 ./bench/e2e/soak -duration $(or $(SOAK),$(call size,5m,1h))

faults: build ## crashes, stalls, network partitions and restarts under load, RUNS times each (partitions need root)
	$(GO) run ./bench faults -stint bin/stint $(call size,-quick,) -runs $(or $(RUNS),$(call size,1,3))

hostile: ## floods of connections and request bodies against nodes with small memory limits (needs root), and malformed input on every port for HOSTILE each
	STINT_HOSTILE=$(or $(HOSTILE),$(call size,10s,1m)) $(GO) test -count=1 -tags e2e,long -v -timeout 40m ./bench/e2e/hostile

fuzz: ## run every fuzz target for FUZZTIME
	@FUZZTIME=$(or $(FUZZTIME),$(call size,3s,20s)) .ci/fuzz

openapi: ## let schemathesis compare running nodes with their OpenAPI documents, with EXAMPLES requests for each operation (needs Python)
	$(GO) test -count=1 -tags e2e,long -v -timeout 1h ./bench/e2e/openapi -examples $(or $(EXAMPLES),$(call size,25,500)) -seed $(or $(SEED),1)

installs: ## after make release: run the README's first example with the binary, the .deb and go install, outside the checkout
	$(GO) test -count=1 -tags e2e,long -v -timeout 20m ./bench/e2e/installs

gubernator: build ## call a node through gubernator's own client, and compare its responses with gubernator's (minutes, the first time)
	cd .ci/gubernator && $(GO) vet ./... && $(GO) test -count=1 -timeout 1m . -args -stint ../../bin/stint

everything: ## run all checks that a release needs, or those in TARGETS; the same command resumes. DEEP=1 runs the long suites at full size, which takes a night (needs root)
	@.ci/all $(or $(TARGETS),$(RELEASE_CHECKS))

reference: ## regenerate the manual's tables of health warnings, alerts, routes and sizes, and the policy schema
	STINT_REFERENCE=write $(GO) test -count=1 -p 1 -run 'TestReference|TestPlanIsDocumented|TestCapacityIsDocumented' ./cmd/stint ./node/internal/sys/resources
	STINT_REFERENCE=write $(GO) test -count=1 -run TestTheSchemaFileIsCurrent ./transport/policy

screenshots: ## retake the dashboard's pictures in docs/images, and put every scene into out/screenshots in both themes and at 390 px (5 min, needs Chromium)
	$(GO) test -count=1 -tags e2e,screenshots -parallel 3 -run Screenshots ./bench/e2e/operator

version: ## copy the version from cmd/stint/version.txt into the Helm chart and the client packages
	sed -i.bak -E 's/^((appV|v)ersion(:| =) "?|  "version": ")[^"]*/\1$(VERSION)/' $(VERSIONED)
	@rm $(VERSIONED:=.bak)

docs: ## build the manual into a searchable site in out/site, with every flag and metric, and check its links (needs mkdocs-material)
	@GO=$(GO) .ci/site/build

manifest: ## render docs/deploy/kubernetes.yaml from the Helm chart, then lint and check the chart (minutes, the first time)
	cd .ci/manifests && $(GO) run . -plain && $(GO) test -count=1 .

kubernetes: ## test the Helm chart under load on a real Kubernetes in one container (needs root, Docker or Podman, and an idle core; the first build takes 16 CPU-minutes). ARGS go to go test
	cd .ci/kubernetes && ../engine $(GO) test -count=1 -v -parallel 3 -timeout 2h $(ARGS)

release: ## build reproducible Linux binaries and packages of the last commit in out/release, with SBOMs (CycloneDX), licenses and checksums. GOOS and GOARCH select one platform
	@VERSION='$(VERSION)' GO='$(GO)' .ci/release

vulncheck: ## list known vulnerabilities in dependencies; fails without the database. VULNDB=URL names a mirror of https://vuln.go.dev
	GOWORK=off $(GO) tool -modfile=.ci/tools.mod govulncheck $(if $(VULNDB),-db '$(VULNDB)') ./...

bench: build ## compare Stint with a bare echo server and Redis (5 min)
	$(GO) run ./bench run -stint bin/stint

bench-all: build ## the whole matrix: other limiters, batch sizes, keys, nodes, replicas, leases and memory, with plots in out/plots (30 min)
	$(GO) run ./bench run -all -stint bin/stint -plots out/plots $(if $(GUBERNATOR),-gubernator $(GUBERNATOR))

image: build ## build the container image
	@mkdir -p bin/data
	@GO='$(GO)' .ci/licenses > bin/LICENSES
	docker build -q -t $(IMAGE) .

compose: image bin/secret ## start the three containers of compose.yaml
	STINT_GROUP=$$(id -g) $(COMPOSE) up

bin/secret:
	@mkdir -p bin
	@umask 027 && head -c 32 /dev/urandom | base64 > $@

clean: ## remove all build output
	rm -rf bin out
