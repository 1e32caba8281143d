# The targets for everyday work, which make help lists. The single suites, the benchmarks and the steps
# of CI are in tests/suites.mk.

GO         ?= go
VERSION    ?= 0.10.0-dev
COMMIT     ?= $(shell git rev-parse --short=12 HEAD 2>/dev/null || echo unknown)
DATE       ?= $(shell git log -1 --format=%cI 2>/dev/null || echo unknown)
VERSIONPKG := github.com/ringfort/ringfort/internal/version
LDFLAGS    := -s -w -X $(VERSIONPKG).Version=$(VERSION) -X $(VERSIONPKG).Commit=$(COMMIT) -X $(VERSIONPKG).Date=$(DATE)
TOOL       := $(GO) tool -modfile=$(CURDIR)/tools/go.mod
TESTSUM    := $(TOOL) gotestsum --format pkgname --format-hide-empty-pkg --hide-summary skipped -- -vet=off# make lint runs vet
MODULES    := tests/peers tests/postgres tests/redis deploy/dist# with dependencies that nobody should inherit; run go mod tidy there too when go.mod has changed
CLUSTER    ?= .local-cluster
SAMPLE     := deploy/sample.ndjson
PLATFORMS  ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64
COMPILE    ?= darwin/arm64 windows/amd64
TYPECHECK  ?= darwin/arm64 windows/amd64
OSPACKAGES := ./internal/atomicfile ./internal/platform ./internal/clock
CROSSFLAGS := -trimpath -gcflags 'all=-N -l -dwarf=false'

# Tests and tools are compiled like a release, so that they share its compiled packages. Releases are
# stripped, so nothing needs debug information.
export CGO_ENABLED := 0
export GOFLAGS     += -trimpath -gcflags=all=-dwarf=false

# The compiler, the linters and the tests are faster with more memory. Benchmarks and the nodes of
# make cluster keep Go's default.
build lint typecheck test test-gate race-quick test-redis test-postgres: export GOGC ?= 400

# A package's folder decides its first tier. The gate includes the quick tier, and the soak repeats the
# packages that do more there. The targets of single suites run them at full size.
export TEST_TIER ?= soak
QUICK = $(shell $(GO) list -e -find ./... | grep -vE '/tests/(gate|soak)/')
GATE  = ./tests/gate/... ./cmd/kvctl/tests/gate/... $(QUICK)
SOAK  = ./tests/soak/... $(sort $(dir $(shell find . -name node_modules -prune -o -name '*_test.go' -exec grep -lE 'testtier\.(Soak|Pick)' {} +)))

# These suites use the programs in bin instead of linking their own.
PREBUILT := test test-gate test-soaked test-redis test-redis-go test-postgres bench-postgres upgrade
$(PREBUILT): build
$(PREBUILT): export TEST_PROGRAMS := $(CURDIR)/bin

# Tests with real processes mostly wait, so more packages run at once than there are cores.
OVERLAP    ?= $(shell echo $$(($$(getconf _NPROCESSORS_ONLN) + 2)))

# With -short, the property tests of rapid try fewer cases. Go reuses a result only if the flags are
# the same, so test, test-gate and lint share them.
TESTFLAGS  := -short -timeout 30m

comma := ,

.DEFAULT_GOAL := help

# $(call describe,FILE) lists the targets that have a description after ##, below the headings that
# begin with ##@.
describe = awk -F ':.*\#\# ' '/^\#\#@ / {print "\n" substr($$0, 5)} /^[a-z-]+:.*\#\# / {printf "  %-20s %s\n", $$1, $$2}' $(1)

.PHONY: help
help:
	@echo 'make help-all adds the single suites, the benchmarks and the variables of each target.'
	@$(call describe,Makefile) | sed 's/ (.*)$$//'

.PHONY: help-all
help-all:
	@$(call describe,Makefile tests/suites.mk)

##@ Build and run

.PHONY: build
build: ## build bin/kvnode and bin/kvctl, static
	@mkdir -p bin
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/ ./cmd/kvnode ./cmd/kvctl

.PHONY: cluster
cluster: build ## build, start three nodes, load sample keys; may be repeated
	@bin/kvctl local up --dir $(CLUSTER)
	@bin/kvctl import $(SAMPLE) --context local
	@echo
	@echo 'Try:   bin/kvctl put hello world && bin/kvctl get hello'
	@echo '       bin/kvctl cluster status'
	@echo '       bin/kvctl local kill n2 --dir $(CLUSTER) && bin/kvctl get hello'
	@echo '       # The console, curl, redis-cli and etcdctl above keep working too.'
	@echo '       bin/kvctl local up --dir $(CLUSTER)          # brings n2 back'
	@echo 'Stop:  make cluster-down$(if $(filter-out .local-cluster,$(CLUSTER)), CLUSTER=$(CLUSTER))     (keeps the data in $(CLUSTER); add WIPE=1 to delete it)'

.PHONY: cluster-down
cluster-down: bin/kvctl ## stop the cluster of `make cluster`; WIPE=1 deletes its data
	@if [ -e $(CLUSTER)/cluster.json ]; then bin/kvctl local down --dir $(CLUSTER) $(if $(WIPE),--wipe); \
	else echo 'no cluster in $(CLUSTER)'; fi

bin/kvctl:
	@$(MAKE) build

.PHONY: clean
clean: ## remove what the build made
	rm -rf bin dist

##@ Check a change

# tests/cli comes first, because it takes longest and mostly waits.
.PHONY: test
test: ## run the unit tests, a real cluster through crashes, and a simulator scenario (ARGS=-count=1)
	@TEST_TIER=quick $(TESTSUM) $(TESTFLAGS) -p $(OVERLAP) $(ARGS) ./tests/cli ./tests/sim $(QUICK)

.PHONY: test-gate
test-gate: ## add clusters in virtual time, all command-line scripts and an upgrade, as CI does (ARGS=-count=1)
	@TEST_TIER=gate $(TESTSUM) $(TESTFLAGS) -p $(OVERLAP) $(ARGS) ./tests/cli ./tests/sim $(GATE)

.PHONY: lint
lint: ## gofmt, vet, staticcheck, import directions and package docs
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { gofmt -l $$(git ls-files '*.go'); echo 'run gofmt -w on these'; exit 1; }
	$(GO) vet ./...
	$(TOOL) staticcheck ./...
	for module in $(MODULES); do (cd $$module && $(GO) vet ./... && $(TOOL) staticcheck ./...) || exit 1; done
	$(TESTSUM) $(TESTFLAGS) ./internal/lint

.PHONY: race
race: ## run tests under the race detector; all take hours on two cores (PACKAGES=./... ONLY=TestA,TestB SKIP=pattern; needs a C compiler)
	CGO_ENABLED=1 $(TESTSUM) -race -timeout 3h $(if $(SKIP),-skip '$(SKIP)') $(if $(ONLY),-run '^($(subst $(comma),|,$(ONLY)))$$') $(or $(PACKAGES),./...)

.PHONY: verify
verify: generate-check ## check the generated code and run the gate of CI; needs Node.js, a C compiler and sudo
	.ci/run

##@ Search for bugs

.PHONY: soak
soak: build ## divide a time among new seeds, the fuzz tests and the suites that CI leaves out (DURATION=30m SEED=drawn ONLY=random,fuzz JOBS=2)
	@$(GO) build -o bin/ ./internal/cmd/soak
	@bin/soak -duration $(or $(DURATION),30m) -seed $(or $(SEED),0) -only '$(ONLY)' -jobs $(or $(JOBS),2)

.PHONY: sim
sim: ## run N simulator scenarios of a kind from tests/simkinds, and print a summary (KIND=random N=100 SEED=1 REPEAT=1 ARGS=-v)
	cd tests/sim && $(GO) test -vet=off -timeout 240m -sim.kind=$(or $(KIND),random) -sim.n=$(or $(N),100) -sim.seed=$(or $(SEED),1) -sim.repeat=$(or $(REPEAT),1) $(ARGS)

.PHONY: fuzz
fuzz: ## run each fuzz test for a time; a failing input is saved in its package's testdata (FUZZTIME=1m ONLY=pattern)
	@tests=$$(git grep -oE '^func Fuzz[A-Za-z0-9_]*' -- '*_test.go' | sed 's|/[^/]*:func |:|' | grep -E '$(ONLY)') || \
		{ echo 'no fuzz test matches $(ONLY)' >&2; exit 1; }; \
	for test in $$tests; do \
		echo "$$test"; \
		$(GO) test -vet=off -run '^$$' -fuzz "^$${test#*:}$$" -fuzztime $(or $(FUZZTIME),1m) "./$${test%:*}" || exit 1; \
	done

##@ Generate and release

.PHONY: generate
generate: ## regenerate the protobuf code beside the .proto files
	cd api && $(TOOL) buf lint && $(TOOL) buf generate

# Compiling takes about two CPU minutes per platform even without optimization, so by default
# only one architecture of macOS and of Windows is compiled. make dist compiles all.
.PHONY: cross
cross: ## type-check all PLATFORMS, then build the programs for those in COMPILE
	@$(MAKE) --no-print-directory typecheck TYPECHECK=%
	for p in $(filter $(COMPILE),$(PLATFORMS)); do \
		export CGO_ENABLED=0 GOGC=400 GOOS=$${p%/*} GOARCH=$${p#*/}; \
		for program in kvctl $$(test $$GOOS = windows || echo kvnode); do \
			$(GO) build $(CROSSFLAGS) -ldflags '-s -w' -o /dev/null ./cmd/$$program || exit 1; \
		done; \
		$(GO) vet $(CROSSFLAGS) $(OSPACKAGES) || exit 1; \
	done

.PHONY: dist
dist: ## make what people install, in dist/: archives, Debian packages, container images (VERSION=0.10.0)
	cd deploy/dist && $(GO) run . -out $(CURDIR)/dist -platforms '$(PLATFORMS)' -version $(VERSION) -date $(DATE) -ldflags '$(LDFLAGS)'

include tests/suites.mk
