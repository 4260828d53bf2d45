# Stint. `make run` shows a cluster, `make test` passes the tests; `make help` lists the rest.
GO      ?= go
VERSION ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
LDFLAGS  = -s -w -X main.version=$(VERSION)
IMAGE   ?= stint:latest
# All but the race detector works without C, as the released binary does. So its parts are compiled once for everything.
PLAIN    = CGO_ENABLED=0 $(GO)
# The plugin where there is one, else the older program of its own.
COMPOSE ?= $(shell docker compose version >/dev/null 2>&1 && echo docker compose || echo docker-compose)

.PHONY: help build run test race lint reference release vulncheck bench bench-all faults sim hostile gubernator fuzz image compose clean

help: ## list these words
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t12

build: ## bin/stint, static
	$(PLAIN) build -trimpath -ldflags '$(LDFLAGS)' -o bin/stint ./cmd/stint

run: build ## start three nodes on loopback, show that they agree, and leave them up
	@$(PLAIN) build -trimpath -o bin/demo ./bench/demo/run
	@bin/demo -stint bin/stint

# Packages with gRPC, and those that start real processes. Their tests run without the race detector: it does not see other processes, and to build gRPC
# for it takes minutes. `make race` has them.
WITHOUT_RACE = ./cmd/stint ./node/server ./bench ./bench/embed ./bench/load ./transport/envoy ./transport/envoyrls ./transport/grpcserver ./transport/gubernator
WITHOUT_RACE += $(addprefix ./cmd/stint/internal/,ask operate policycmd serve)

test: lint ## linters, then every test, most of them with the race detector
	@# The linters have vetted all code, so the tests do not (-vet=off).
	@# The race detector allocates, so what must not is tested without it.
	$(PLAIN) test -vet=off -run Nothing ./bucket ./node ./node/internal/lease ./transport ./transport/native ./transport/peer ./transport/policy ./transport/client ./transport/httpserver ./transport/internal/socket
	@# With it, sockets are read and written the plain way.
	$(PLAIN) test -vet=off ./transport/internal/socket ./transport/peer ./transport/httpserver
	@# Two lists beside each other, because tests of real processes and of real time mostly wait. In the first one:
	@# - Whole clusters in fake time (node -short), with each class of faults: the race detector makes them many times slower.
	@# - The manifests, against Kubernetes' own types. These are large, so they are in a module of their own. go test cannot know that docs have changed: no cache.
	{ $(PLAIN) test -vet=off -p 2 -timeout 20m $(WITHOUT_RACE) && \
	$(PLAIN) test -vet=off -count=1 -short ./node && \
	(cd .ci/manifests && $(PLAIN) vet ./... && $(PLAIN) test -count=1 ./...); } & processes=$$!; \
	$(GO) test -vet=off -race -p 2 -timeout 20m ./node $$($(GO) list ./... | grep -vxF "$$($(GO) list ./node $(WITHOUT_RACE))"); others=$$?; wait $$processes && exit $$others
	@# Real processes under fault and load: by themselves, for they need the machine.
	STINT_FAULTS=1 $(PLAIN) test -vet=off -count=1 -run TestFaults ./bench

reference: ## the tables of the manual that are made from the code: settings, metrics, routes, fields of a policy
	STINT_REFERENCE=write $(PLAIN) test -vet=off -count=1 -run 'TestReference|TestPlanIsDocumented' ./cmd/stint ./node/internal/resources

race: ## the tests that `make test` runs without the race detector, with it (some minutes)
	$(GO) test -vet=off -race -p 1 -timeout 20m $(filter-out ./cmd/stint,$(WITHOUT_RACE))

lint: ## gofmt, vet, staticcheck, govulncheck (where its data can be had)
	@.ci/lint

release: ## out/release: reproducible programs and packages of the last commit for Linux (made twice and compared), bills of materials (CycloneDX), licences, checksums. GOOS and GOARCH choose one system
	@VERSION='$(filter-out %-dirty,$(VERSION))' GO='$(GO)' .ci/release

vulncheck: ## known vulnerabilities in what the program uses; fails without the database. VULNDB=URL: a copy of https://vuln.go.dev
	$(GO) tool -modfile=.ci/tools.mod govulncheck $(if $(VULNDB),-db '$(VULNDB)') ./...

bench: build ## the tables: Stint beside the bare echo and Redis (5 min)
	$(GO) run ./bench run -stint bin/stint

bench-all: build ## the whole matrix: rivals, batch sizes, keys, nodes, backups and leases on and off, memory, plots in out/plots (half an hour)
	$(GO) run ./bench run -all -stint bin/stint -plots out/plots $(if $(GUBERNATOR),-gubernator $(GUBERNATOR))

faults: build ## crashes, pauses, cuts and restarts under load, counted both ways: the table of docs/guarantees.md (35 min; root for cuts)
	$(GO) run ./bench faults -stint bin/stint

sim: MEMBERS ?= 24,100
sim: ## SEEDS (default 300) schedules of each class, for the protocol alone and for whole nodes; then clusters of MEMBERS (default 24,100) nodes. MEMBERS=300 PATIENCE=3.5 RESTART=0: an hour or two for 300 nodes with --patience 3.5, all restarted, a tenth at a time
	$(GO) test ./node/internal/hold -run 'TestWorld$$' -timeout 12h -world.seeds $(or $(SEEDS),300)
	$(GO) test ./node -run 'TestSim$$' -timeout 12h -sim.class= -sim.seeds $(or $(SEEDS),300)
	$(GO) test ./node -run 'TestLarge$$' -timeout 12h -sim.members $(MEMBERS) -sim.restart $(or $(RESTART),3) -sim.patience $(or $(PATIENCE),1) -v

hostile: ## crowds of strangers on every port of nodes in small containers; then truncated, oversized, lying and random bytes for HOSTILE (default 1m) each
	STINT_HOSTILE=$(or $(HOSTILE),1m) $(GO) test -vet=off -count=1 -v -timeout 40m -run 'TestStrangers|TestStreams|TestHostileBytes' ./cmd/stint

gubernator: build ## asks a node through gubernator's own client, and compares the answers with gubernator's (some minutes, the first time)
	cd .ci/gubernator && $(PLAIN) vet ./... && $(PLAIN) test -count=1 -timeout 1m . -args -stint ../../bin/stint

fuzz: ## every fuzz target for FUZZTIME (default 20s) each
	@.ci/fuzz

image: build ## the container image, from scratch
	@mkdir -p bin/data
	@GO='$(GO)' .ci/licenses > bin/LICENSES
	docker build -q -t $(IMAGE) .

compose: image bin/secret ## three containers: compose.yaml
	STINT_GROUP=$$(id -g) $(COMPOSE) up

bin/secret:
	@mkdir -p bin
	@umask 027 && head -c 32 /dev/urandom | base64 > $@

clean: ## remove what the others made
	rm -rf bin out
