# Needs Go, make and git; the race detector also needs gcc. Everything else is
# fetched by the Go tool itself.

# Nothing of ours or that we use needs C: the binaries are static, and all memory
# is that of Go's runtime, which keeps it within its limit.
export CGO_ENABLED := 0
# Releases and images are built so, too: what is compiled once serves all.
export GOFLAGS := -trimpath $(filter-out -trimpath,$(GOFLAGS))

VERSION   := $(shell scripts/version.sh)
LDFLAGS   := -s -X main.version=$(VERSION)
FUZZTIME  ?= 10s
TESTFLAGS ?=
TARGETS   ?=
PREFIX    ?= /usr/local
# Some shells do not expand the tilde in PREFIX=~/.local, and the recipes quote it.
override PREFIX := $(patsubst ~/%,$(HOME)/%,$(PREFIX))
DESTDIR   ?=
SEED      ?= 1
SEEDS     ?= 1000
SIMFLAGS  ?=
JEPSENFLAGS ?=
SCALEFLAGS ?=
PEERSFLAGS ?=
BEFORE    ?=

# staticcheck must be at least as new as the Go that go.mod names.
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
# These tests repeat a crash, a corruption or a commit many times on one goroutine. They would take minutes under the race
# detector, which sees the same code in other tests.
NO_RACE := ^Test(Crash_|Error_|Digest_FindsEveryChange|Check_EveryBit|.*DamageAnywhere|Restore_BeforeDamage
NO_RACE := $(NO_RACE)|Fold_GoesOnAfterACrash|Merge_TailsStayShort|Index_EverySortOfAnswerComesUp)
# 'make race' covers the append and read paths, and whole nodes through the simulation. The slowest packages start first.
RACE := ./jepsen-lite/sim ./server/node ./fsm ./cluster/... ./client/... ./httpapi ./httpapi/appends ./httpapi/reads ./httpapi/tokens \
	./feature/work/... ./feature/subscription ./feature/task ./fsm/streamcache ./fsm/index ./log ./snapshot
# 'make soak' covers every package that starts goroutines.
RACE_ALL := $(RACE) ./server/... ./feature/rows/... ./feature/removal ./httpapi/... ./cmd/cairn/... ./jepsen-lite/lab ./feature/archive/... \
	./feature/backup ./feature/offline ./feature/integrity ./feature/agents ./feature/signin ./feature/usage ./internal/space ./jepsen-lite \
	./jepsen-lite/disk ./jepsen-lite/workload

.DEFAULT_GOAL := help
.PHONY: help build install dist image run test soak modules race generate lint fuzz bench bench-peers bench-scale jepsen sim check clean

help: ## show this list
	@echo 'make TARGET'
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  %-11s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## build bin/cairn-node and bin/cairn
	@GO_LDFLAGS='$(LDFLAGS)' scripts/build.sh cairn-node cairn

install: build ## install below PREFIX (default /usr/local): programs, manual pages, completions
	install -d '$(DESTDIR)$(PREFIX)/bin' '$(DESTDIR)$(PREFIX)/share/bash-completion/completions' \
		'$(DESTDIR)$(PREFIX)/share/zsh/site-functions' '$(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d'
	install -m 755 bin/cairn bin/cairn-node '$(DESTDIR)$(PREFIX)/bin'
	bin/cairn man '$(DESTDIR)$(PREFIX)/share/man/man1'
	bin/cairn completion bash >'$(DESTDIR)$(PREFIX)/share/bash-completion/completions/cairn'
	bin/cairn completion zsh >'$(DESTDIR)$(PREFIX)/share/zsh/site-functions/_cairn'
	bin/cairn completion fish >'$(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d/cairn.fish'

dist: ## make archives, Debian packages and checksums in dist/ (TARGETS=linux/amd64 for less)
	cd deploy/packaging && go run . -version '$(VERSION)' -time "$$(git log -1 --format=%ct 2>/dev/null || date +%s)" $(if $(TARGETS),-targets '$(TARGETS)')

image: ## build the container image cairn, with docker
	docker build -t cairn --build-arg 'VERSION=$(VERSION)' .

run: ## start three nodes on this machine, until Ctrl-C
	@scripts/cluster.sh run 3

# The programs that the tests of many packages start, built once. internal/built builds them for a test
# that is run by itself. Debuggers alone need what -s leaves out.
test race modules test-programs: export TEST_NODE = $(CURDIR)/bin/test/cairn-node
test race modules test-programs: export TEST_CAIRN = $(CURDIR)/bin/test/cairn
.PHONY: test-programs
test-programs:
	go build -buildvcs=false -ldflags '-s -X main.version=v0.0.0-test' -o '$(TEST_NODE)' ./cmd/node
	go build -buildvcs=false -ldflags '-s -X main.version=v0.0.0-test' -o '$(TEST_CAIRN)' ./cmd/cairn

# The slowest packages start first, so that none runs alone at the end. Packages that mostly wait alternate with CPU-bound ones.
LONGEST := ./cmd/node ./jepsen-lite/lab ./fsm ./cmd/cairn ./server/node ./feature/removal ./cluster ./feature/rows ./clients/cases/proxy \
	./jepsen-lite/sim ./feature/archive/archiver ./cluster/membership ./log ./cmd/cairn/mirror ./httpapi/projections ./httpapi ./client/... \
	./fsm/index ./feature/backup

# The compiler, the linters and the tests use little memory, and run faster with fewer garbage collections.
test race modules test-programs lint fuzz generate: export GOGC := 400

# Reuses the test binaries whose code has not changed. 'make test LINK_CACHE=' links all of them, and stores none.
LINK_CACHE ?= $(shell go env GOCACHE)/cairn-tests
test: test-programs ## run the tests, with a random sample of the long ones (TEST_SEED=N repeats a run; TEST_PART=all as in CI)
	@scripts/test.sh $(if $(LINK_CACHE),-toolexec "'$(CURDIR)/scripts/link-cache.sh' '$(LINK_CACHE)'") $(TESTFLAGS) $(LONGEST) ./...

soak: ## run the exhaustive tests, and the race detector on all concurrent packages; required before a release
	TEST_FULL=1 $(MAKE) test TESTFLAGS='-count=1 $(TESTFLAGS)'
	TEST_FULL=1 $(MAKE) race TESTFLAGS='-count=1 -timeout 40m $(TESTFLAGS)' RACE='$(RACE_ALL)'

# Two at a time: they wait for nodes, and for npm.
modules: test-programs ## test the modules of their own: examples, and what programs rely on
	@printf '%s\n' feature/archive/*/go.mod examples/*/go.mod internal/promises/go.mod bench/peers/go.mod deploy/go.mod deploy/*/go.mod | \
		xargs -P 2 -I {} sh -c 'cd "$$(dirname {})" && go vet && go test -vet=off -ldflags=-s -count=1 -timeout 20m $(TESTFLAGS)'

# The detector clears its notes on a large allocation by mapping new pages, which costs more than overwriting them.
race soak: export TEST_PART := all
race: export GORACE ?= clear_shadow_mmap_threshold=67108864
race: test-programs ## run the core packages under the race detector
	@CGO_ENABLED=1 scripts/test.sh -race -tags pebblegozstd -short -skip '$(NO_RACE)' $(TESTFLAGS) $(RACE)

# The API stands in the routes of httpapi/ and in the types that they name; flags stand in the commands. In this order,
# because each reads what the one before has written.
generate: ## write what is made from other files: openapi.json, docs/reference.md, docs/watch.md, docs/speed.svg, types and dist of clients
	go test -vet=off -ldflags=-s ./httpapi -run '^TestOpenAPI_Made$$' -write-openapi
	go test -vet=off -ldflags=-s ./cmd/cairn -run '^TestReference' -write-reference
	go run ./bench/picture <bench/README.md >docs/speed.new && mv docs/speed.new docs/speed.svg
	cd clients/python && python3 make_types.py ../../httpapi/openapi.json >types.new && mv types.new cairn_events/types.py
	cd clients/typescript && { [ -d node_modules ] || npm ci --no-audit --no-fund; } && npm run types && rm -rf dist && npm run build

lint: ## check format, vet, staticcheck, dependency arrows, scripts
	@scripts/lint.sh '$(STATICCHECK)'

fuzz: ## run every fuzz target for FUZZTIME each: a time (default 10s), or a number of inputs (10000x)
	@scripts/fuzz.sh '$(FUZZTIME)'

bench: ## measure a local cluster on disk, three nodes with fsync
	@scripts/bench.sh

bench-peers: bench-programs ## measure Cairn beside Postgres, etcd and NATS JetStream: PEERSFLAGS='-repeat 3'
	cd bench/peers && go build -o ../../bin/etcd go.etcd.io/etcd/server/v3
	cd bench/peers && go build -o ../../bin/nats-server github.com/nats-io/nats-server/v2
	bin/bench-peers $(if $(BEFORE),-before bin/before) $(PEERSFLAGS)

# What bin/bench-peers needs for Cairn and Postgres. BEFORE is a checkout of an earlier version. Go takes the imports of
# single files from the module in which it is called, so today's caller gets the client of that version.
.PHONY: bench-programs
bench-programs:
	go build -ldflags '$(LDFLAGS)' -o bin/cairn-node ./cmd/node
	go build -o bin/bench-caller ./bench/caller
	cd bench/peers && go build -o ../../bin/bench-peers .
ifneq ($(BEFORE),)
	cd '$(BEFORE)' && go build -ldflags "-s -X main.version=$$(git describe --tags --always --dirty)" -o '$(CURDIR)/bin/before/cairn-node' ./cmd/node
	cd '$(BEFORE)' && go build -o '$(CURDIR)/bin/before/bench-caller' $(abspath $(filter-out %_test.go,$(wildcard bench/caller/*.go)))
	ln -sfn '$(abspath $(BEFORE))/clients' bin/before/clients
endif

# What -languages needs. Debian's psycopg lacks its part in C, and would be slower than it has to be.
.PHONY: bench-languages
bench-languages:
	[ -d bin/bench-python ] || micromamba create --quiet --yes --prefix '$(CURDIR)/bin/bench-python' --override-channels --channel conda-forge \
		'python>=3.11' psycopg psycopg-c psycopg-pool 'asyncpg>=0.30' mypy
	MYPYPATH=clients/python bin/bench-python/bin/mypy --strict --follow-imports silent --cache-dir bin/bench-python/.mypy bench/caller/python
	cd bench/caller/typescript && { [ -d node_modules ] || npm ci --no-audit --no-fund; } && npm run build

bench-scale: build ## measure up to 20 million events: SCALEFLAGS='-nodes 3 -rows 1000000' for less
	go run ./bench/scale $(SCALEFLAGS)

jepsen: ## break five real nodes for two minutes and check the result (JEPSENFLAGS=… for more)
	@scripts/jepsen.sh $(JEPSENFLAGS)

sim: ## simulate failures in virtual time: SEEDS clusters, from seed SEED on
	go test -vet=off -c -o bin/sim.test ./jepsen-lite/sim
	cd jepsen-lite/sim && GOGC=400 GOMEMLIMIT=2GiB ../../bin/sim.test -test.run '^Test(Sim|Liveness)$$' -test.timeout $$((10 + $(SEEDS) / 4))m -seed $(SEED) -seeds $(SEEDS) $(SIMFLAGS)

check: export TEST_PART := all
check: lint test race ## lint, test and race: what CI runs

clean: ## delete bin/ and what tests and benchmarks left behind
	rm -rf bin dist .cairn-bench .cairn-bench-peers .cairn-bench-peers-report .cairn-bench-restore .cairn-bench-scale .cairn-bench-scale-report .cairn-smoke jepsen-report cairn-drill-*.html
	$(if $(LINK_CACHE),rm -f '$(LINK_CACHE)'/*.linked*)
	go clean -testcache
