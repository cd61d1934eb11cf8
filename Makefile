# Needs Go, make and git; the race detector also needs gcc. Everything else is
# fetched by the Go tool itself.

# No package needs cgo. The binaries are static, and the Go runtime's memory limit covers all allocations.
export CGO_ENABLED := 0
# Releases and images use the same flags, so all builds share one cache. The linker's -s would discard the DWARF data anyway.
BUILDFLAGS := -trimpath -gcflags=all=-dwarf=false
export GOFLAGS := $(BUILDFLAGS) $(filter-out $(BUILDFLAGS),$(GOFLAGS))
# A Go that is too old downloads a patched toolchain. Any other builds offline.
export GOTOOLCHAIN := $(shell scripts/toolchain.sh)

# The version is computed only where it is used, because git then touches files on which the results of tests depend.
VERSION    = $(shell scripts/version.sh)
LDFLAGS    = -s -X main.version=$(VERSION)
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
VOTERS    ?= 3
JEPSENFLAGS ?=
RELEASESFLAGS ?=
SALVAGEFLAGS ?=
GUARDSFLAGS ?=
PACKAGE   ?= ./log
SCALEFLAGS ?=
PEERSFLAGS ?=
BEFORE    ?=
MINUTES   ?= 60
ROUNDS    ?=
BASE      ?= main
COUNT     ?= 30
# The previous release, from which 'make torture' and 'make kubernetes' upgrade: a commit or, for the former, the path of its cairn-node.
RELEASE   ?= 281c98f64

# staticcheck must support the Go version in go.mod.
STATICCHECK := honnef.co/go/tools/cmd/staticcheck@v0.8.2
# These tests repeat a crash, a corruption or a commit many times on one goroutine. They would take minutes under the race
# detector, which sees the same code in other tests.
NO_RACE := ^Test(Crash_|Error_|Digest_FindsEveryChange|Check_EveryBit|.*DamageAnywhere|Restore_BeforeDamage
NO_RACE := $(NO_RACE)|Fold_ResumesAfterCrash|Merge_TailsStayShort|Index_CoversEveryPath)
# 'make race' covers the append and read paths, and whole nodes through the simulation. The slowest packages start first.
RACE := ./jepsen-lite/sim ./server/node ./fsm ./cluster/... ./client/... ./httpapi ./httpapi/appends ./httpapi/reads ./httpapi/tokens \
	./feature/work/... ./feature/subscription ./feature/task ./fsm/streamcache ./fsm/index ./log ./snapshot
# With these and the CLI, 'make soak' covers every package that starts goroutines.
RACE_ALL := $(RACE) ./server/... ./feature/rows/... ./feature/removal ./httpapi/... ./jepsen-lite/lab ./feature/archive/... \
	./feature/backup ./feature/offline ./feature/integrity ./feature/agents ./feature/signin ./feature/usage ./internal/space ./jepsen-lite \
	./jepsen-lite/disk ./jepsen-lite/workload

.DEFAULT_GOAL := help
.PHONY: help build install dist site image run test stress soak modules race generate lint lint-source lint-tools lint-analysis consistency fuzz bench bench-peers bench-scale jepsen releases salvage guards models sim torture kubernetes check clean

help: ## show this list
	@echo 'make TARGET'
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  %-11s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## build bin/cairn-node and bin/cairn
	@GO_LDFLAGS='$(LDFLAGS)' scripts/build.sh cairn-node cairn

install: build ## install binaries, man pages and completions under PREFIX (default /usr/local)
	install -d '$(DESTDIR)$(PREFIX)/bin' '$(DESTDIR)$(PREFIX)/share/bash-completion/completions' \
		'$(DESTDIR)$(PREFIX)/share/zsh/site-functions' '$(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d'
	install -m 755 bin/cairn bin/cairn-node '$(DESTDIR)$(PREFIX)/bin'
	bin/cairn man '$(DESTDIR)$(PREFIX)/share/man/man1'
	bin/cairn completion bash >'$(DESTDIR)$(PREFIX)/share/bash-completion/completions/cairn'
	bin/cairn completion zsh >'$(DESTDIR)$(PREFIX)/share/zsh/site-functions/_cairn'
	bin/cairn completion fish >'$(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d/cairn.fish'

dist: ## build archives, Debian packages and checksums in dist/ (TARGETS=linux/amd64 for one platform)
	GOTOOLCHAIN=$$(scripts/toolchain.sh release) && cd deploy/packaging && go run . -version '$(VERSION)' -time "$$(git log -1 --format=%ct 2>/dev/null || date +%s)" $(if $(TARGETS),-targets '$(TARGETS)')

site: ## build the manual as a searchable site in bin/site, and check its links (needs mdBook or micromamba)
	@scripts/site.sh

image: ## build the container image cairn, with docker
	docker build -t cairn --build-arg 'VERSION=$(VERSION)' .

run: ## start three nodes on this machine, until Ctrl-C
	@scripts/cluster.sh run 3

# Build the binaries that many tests start only once. Under a plain 'go test', internal/testutil/testbin builds them instead.
# -s omits symbols that only debuggers need.
test stress race modules consistency test-programs: export TEST_NODE = $(CURDIR)/bin/test/cairn-node
test stress race modules consistency test-programs: export TEST_CAIRN = $(CURDIR)/bin/test/cairn
# 'go build' touches its output even if that is current, and 'go test' would then repeat every test that starts the program.
test-program = go build -buildvcs=false -ldflags '-s -X main.version=v0.0.0-test' -o '$(2).built' $(1) && \
	{ cmp -s '$(2).built' '$(2)' || { cp '$(2).built' '$(2).new' && mv '$(2).new' '$(2)'; }; }
.PHONY: test-programs
test-programs:
	$(call test-program,./cmd/node,$(TEST_NODE))
	$(call test-program,./cmd/cairn,$(TEST_CAIRN))

# The slowest packages start first, so that none runs alone at the end. Packages that mostly wait alternate with CPU-bound ones.
LONGEST := ./cmd/node ./jepsen-lite/lab ./fsm ./cmd/cairn ./server/node ./feature/removal ./cluster ./feature/rows/e2e ./clients/cases/proxy \
	./jepsen-lite/sim ./feature/archive/archiver ./cluster/membership ./log ./cmd/cairn/mirror ./httpapi/projections ./httpapi ./client/... \
	./fsm/index ./feature/backup ./feature/offline ./feature/archive ./httpapi/reads
# The self-tests of the benchmarks and the fault injector run only with TEST_PART=all. The simulation tests the product.
PRODUCT = $$(go list -e -find $(LONGEST) ./... | awk '!/^cairn\/(bench|jepsen-lite)/ || /\/sim$$/')
TESTED = $(if $(filter all,$(TEST_PART)),$(LONGEST) ./...,$(PRODUCT))

# The compiler, the linters and the tests use little memory, and run faster with fewer garbage collections.
test stress race modules consistency test-programs lint-tools lint-analysis fuzz generate: export GOGC := 400

# Reuses the test binaries whose code has not changed. 'make test LINK_CACHE=' links all of them, and stores none.
LINK_CACHE ?= $(shell go env GOCACHE)/cairn-tests
test: test-programs ## run the tests, except for the long ones (TEST_PART=all includes them, as in CI; TEST_SEED=N varies the cases)
	@scripts/test.sh $(if $(LINK_CACHE),-toolexec "'$(CURDIR)/scripts/link-cache.sh' '$(LINK_CACHE)'") $(TESTFLAGS) $(TESTED)

stress: test-programs ## run the Go tests added since BASE (default main) COUNT times (default 30) under load, within MINUTES
	@scripts/stress.sh '$(BASE)' '$(COUNT)' '$(MINUTES)'

# The CLI's sweeps and TestRepair_EveryKindOfFile take too long under the race detector, so they run in full only without it.
# The detector gets a sample of the former here, and of the latter in 'make race'.
soak: ## run the exhaustive tests, and the race detector on all concurrent packages; required before a release
	TEST_FULL=1 $(MAKE) test TESTFLAGS='-count=1 -timeout 60m $(TESTFLAGS)'
	TEST_FULL=1 $(MAKE) race TESTFLAGS='-count=1 -timeout 40m $(TESTFLAGS)' RACE='$(RACE_ALL)' NO_RACE='$(NO_RACE)|^TestRepair_EveryKindOfFile'
	$(MAKE) race TESTFLAGS='-count=1 -timeout 40m $(TESTFLAGS)' RACE=./cmd/cairn/...

# Two modules run at a time, because they mostly wait for nodes and for npm.
MODULES = $(dir $(wildcard feature/archive/*/go.mod examples/*/go.mod internal/promises/go.mod bench/peers/go.mod deploy/go.mod deploy/*/go.mod))
modules: test-programs ## test the separate Go modules, including the examples and the compatibility checks
	@printf '%s\n' $(MODULES) | \
		xargs -P 2 -I {} sh -c 'cd {} && go vet && "$$0" -vet=off -ldflags=-s -count=1 -timeout 20m $(TESTFLAGS)' '$(CURDIR)/scripts/go-test.sh'

# These tests compare files and start no node. They also belong to 'make test' or 'make modules', which reuse what is compiled here.
CONSISTENCY := ^Test(OpenAPI_Made|Reference.*|Documents_.*|Paths_Exist|Walk|Version|EarlierWheels|Picture_Matches.*|Overlay_AllPatchesFit)$$
consistency: test-programs ## check generated files, references in the documents, versions and released interfaces
	@status=0; \
	go test -vet=off -ldflags=-s -run '$(CONSISTENCY)' ./clients ./bench/picture ./jepsen-lite/mistakes ./internal/documents ./httpapi ./cmd/cairn ./cmd/cairn/fileschemas ./cmd/node || status=1; \
	go test -C internal/promises -vet=off -ldflags=-s -count=1 -skip '^TestFirstProgram$$' || status=1; \
	(cd clients/python && python3 make_types.py ../../httpapi/openapi.json | diff -u cairn_events/types.py -) || status=1; \
	exit $$status

# The race detector clears the shadow memory of a large allocation by remapping it, which is slower than overwriting it.
race soak: export TEST_PART := all
race: export GORACE ?= clear_shadow_mmap_threshold=67108864
# Under the detector, tests are bound by the CPU. Too many clusters at once would time out in their TLS handshakes.
race: test-programs ## run the core packages under the race detector
	@CGO_ENABLED=1 scripts/test.sh -race -tags pebblegozstd -p $$(getconf _NPROCESSORS_ONLN) -parallel 3 -short -skip '$(NO_RACE)' $(TESTFLAGS) $(RACE)

# The sources are the routes in httpapi/, their types, and the commands' flags. The order matters, because later steps
# read the output of earlier ones.
generate: ## regenerate openapi.json, docs/reference.md, docs/watch.md, docs/speed.svg, and the clients' types and dist
	go test -vet=off -ldflags=-s ./httpapi -run '^TestOpenAPI_Made$$' -write-openapi
	go test -vet=off -ldflags=-s ./cmd/cairn/fileschemas -run '^TestReference' -write-reference
	go test -vet=off -ldflags=-s ./cmd/cairn -run '^TestReference' -write-reference
	go run ./bench/picture <README.md >docs/speed.new && mv docs/speed.new docs/speed.svg
	cd clients/python && python3 make_types.py ../../httpapi/openapi.json >types.new && mv types.new cairn_events/types.py
	cd clients/typescript && { [ -d node_modules ] || npm ci --no-audit --no-fund; } && npm run types && rm -rf dist && npm run build

lint: lint-source lint-analysis ## run gofmt, go vet and staticcheck, and check import rules and scripts

lint-source:
	@scripts/lint.sh source

lint-tools:
	@scripts/lint.sh tools '$(STATICCHECK)'

lint-analysis:
	@scripts/lint.sh analysis '$(STATICCHECK)'

fuzz: ## run every fuzz target for FUZZTIME each: a time (default 10s), or a number of inputs (10000x)
	@scripts/fuzz.sh '$(FUZZTIME)'

bench: ## benchmark three local nodes on disk, with fsync
	@scripts/bench.sh

bench-peers: bench-programs ## compare Cairn with Postgres, River, DBOS, etcd and NATS JetStream (for example PEERSFLAGS='-repeat 3')
	cd bench/peers && go build -o ../../bin/etcd go.etcd.io/etcd/server/v3
	cd bench/peers && go build -o ../../bin/nats-server github.com/nats-io/nats-server/v2
	bin/bench-peers $(if $(BEFORE),-before bin/before) $(PEERSFLAGS)

# Build the binaries that bin/bench-peers needs for Cairn and Postgres. BEFORE is a checkout of an earlier release. Go resolves
# the imports of individual files in the current directory's module, so the current caller links that release's client.
# An overlay adds the files of the benchmark that the caller imports.
CALLER_IMPORTS = bench/measure/arrivals.go $(filter-out %_test.go,$(wildcard bench/shop/*.go bench/turn/*.go bench/turn/pool/*.go))
.PHONY: bench-programs
bench-programs:
	go build -ldflags '$(LDFLAGS)' -o bin/cairn-node ./cmd/node
	go build -ldflags '$(LDFLAGS)' -o bin/cairn ./cmd/cairn
	go build -o bin/bench-caller ./bench/caller
	cd bench/peers && go build -o ../../bin/bench-peers .
	cd bench/peers && go vet -tags engines ./engines && go build -tags engines -o ../../bin/bench-engines ./engines
ifneq ($(BEFORE),)
	cd '$(BEFORE)' && go build -ldflags "-s -X main.version=$$(git describe --tags --always --dirty)" -o '$(CURDIR)/bin/before/cairn-node' ./cmd/node
	cd '$(BEFORE)' && go build -ldflags -s -o '$(CURDIR)/bin/before/cairn' ./cmd/cairn
	printf '"%s": "%s"\n' $(foreach file,$(CALLER_IMPORTS),$(file) '$(CURDIR)/$(file)') | paste -sd, - | sed 's/.*/{"Replace": {&}}/' >bin/before/overlay.json
	cd '$(BEFORE)' && go build -overlay '$(CURDIR)/bin/before/overlay.json' -o '$(CURDIR)/bin/before/bench-caller' \
		$(abspath $(filter-out %_test.go,$(wildcard bench/caller/*.go)))
	ln -sfn '$(abspath $(BEFORE))/clients' bin/before/clients
endif

# Install the dependencies of -languages. Debian's psycopg lacks its C extension, which would make Postgres look slower.
.PHONY: bench-languages
bench-languages:
	[ -d bin/bench-python ] || micromamba create --quiet --yes --prefix '$(CURDIR)/bin/bench-python' --override-channels --channel conda-forge \
		'python>=3.11' psycopg psycopg-c psycopg-pool 'asyncpg>=0.30' mypy
	MYPYPATH=clients/python bin/bench-python/bin/mypy --strict --follow-imports silent --cache-dir bin/bench-python/.mypy bench/caller/python
	cd bench/caller/typescript && { [ -d node_modules ] || npm ci --no-audit --no-fund; } && npm run build

bench-scale: build ## benchmark up to 20 million events (SCALEFLAGS='-nodes 3 -rows 1000000' for a smaller run)
	go run ./bench/scale $(SCALEFLAGS)

jepsen: ## inject faults into five real nodes for two minutes and check the history (options in JEPSENFLAGS)
	@scripts/jepsen.sh $(JEPSENFLAGS)

releases: build ## check that random schema releases change no business result (options in RELEASESFLAGS)
	go run ./jepsen-lite/releases $(RELEASESFLAGS)

salvage: build ## damage the files of real nodes, and check that intact events can be recovered (options in SALVAGEFLAGS)
	go run ./jepsen-lite/salvage $(SALVAGEFLAGS)

guards: ## disable each early return of PACKAGE once, and list those that no test notices (options in GUARDSFLAGS)
	@go run ./jepsen-lite/guards $(GUARDSFLAGS) $(PACKAGE)

models: ## check Raft's invariants in SEEDS runs of the cluster model and ten times as many of the follower model, starting at seed SEED
	go test -vet=off -ldflags=-s -c -o bin/models.test ./cluster
	cd cluster && GOGC=400 ../bin/models.test -test.run '^TestFollowerModel$$' -test.v -test.timeout 0 -model.seed $(SEED) -model.seeds $(SEEDS)0
	cd cluster && GOGC=400 ../bin/models.test -test.run '^TestClusterModel$$' -test.v -test.timeout 0 -model.seed $(SEED) -model.seeds $(SEEDS) -model.voters $(VOTERS)

sim: ## simulate failures of SEEDS clusters in virtual time, starting at seed SEED
	go test -vet=off -ldflags=-s -c -o bin/sim.test ./jepsen-lite/sim
	cd jepsen-lite/sim && GOGC=400 GOMEMLIMIT=2GiB ../../bin/sim.test -test.run '^Test(Sim|Liveness)$$' -test.timeout $$((10 + $(SEEDS) / 4))m -seed $(SEED) -seeds $(SEEDS) $(SIMFLAGS)

torture: build ## run all fault tests with fresh seeds for at least MINUTES (default 60), and print how to repeat each failure
	@scripts/torture.sh '$(MINUTES)' '$(RELEASE)' $(ROUNDS)

kubernetes: build ## run the commands of docs/kubernetes.md on a local Kubernetes cluster, as root; required before a release
	@RELEASE='$(RELEASE)' scripts/kubernetes.sh

check: export TEST_PART := all
check: lint test race ## run the linters, the tests and the race detector

clean: ## delete bin/, dist/, and the output of tests and benchmarks
	rm -rf bin dist .cairn-bench .cairn-bench-peers .cairn-bench-peers-report .cairn-bench-restore .cairn-bench-scale .cairn-bench-scale-report .cairn-bench-tenants .cairn-smoke jepsen-report torture-report cairn-drill-*.html
	$(if $(LINK_CACHE),rm -f '$(LINK_CACHE)'/*.linked*)
	go clean -testcache
