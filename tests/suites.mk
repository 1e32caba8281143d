# The single suites, the benchmarks and the steps of CI. The Makefile includes this file, so run these
# targets in the root of the repository. docs/internals/testing.md says what each covers.

# CI runs these packages under the race detector, without the slowest of their property tests.
CONCURRENT := ./raftstore/storage/statedb/gaps ./client ./client/readthrough ./node/data/kvserver ./raftstore/txn/holds ./node/data/executor ./node/peers ./internal/clientmem/...
RACESKIP   := ThroughTrouble|AmongWrites|RandomHistories|TellsOfStalls|AccountsForEveryKey
RACESKIP   := $(RACESKIP)|TakesFewLogEntries|PlainCommandsStarve|ALargeBusyList|EveryOutcomeWith

# Of the store and the Redis engine, it runs the tests of these invariants, which move little data.
RACERULES  := D|R|S|V|CL|LL|TX|BL|GC|PS
RACERULED  := ./tests/gate/store ./tests/gate/groups ./node/ports/resp/engine

##@ Tiers and steps of CI

.PHONY: test-soaked
test-soaked: ## run the tests that CI leaves to make soak, including the whole simulator with fixed seeds
	@TEST_TIER=soak $(TESTSUM) -count=1 -timeout 3h ./tests/sim $(SOAK)

.PHONY: test-all
test-all: test-gate test-soaked ## run the Go tests of all three tiers

.PHONY: race-quick
race-quick: ## run the most concurrent packages under the race detector, as CI does
	@$(MAKE) --no-print-directory race TEST_TIER=gate PACKAGES='$(CONCURRENT)' SKIP='$(RACESKIP)'
	@$(MAKE) --no-print-directory race TEST_TIER=gate PACKAGES='$(RACERULED)' ONLY='Test($(RACERULES))[0-9]+_.*' SKIP='$(RACESKIP)'

# These compile the whole server again, so CI leaves them to the soak. kvnode differs with cgo.
.PHONY: race-server
race-server: ## run kvnode and the invariants of the Redis ports under the race detector
	@$(MAKE) --no-print-directory race PACKAGES=./cmd/kvnode
	@$(MAKE) --no-print-directory race PACKAGES=./tests/gate/redisports ONLY='Test($(RACERULES))[0-9]+_.*' SKIP='$(RACESKIP)'

.PHONY: typecheck
typecheck: ## type-check code and tests for macOS and Windows (TYPECHECK=% for all PLATFORMS)
	$(GO) build -trimpath -o bin/ ./internal/cmd/typecheck
	for p in $(filter-out windows/%,$(filter $(TYPECHECK),$(PLATFORMS))); do bin/typecheck $$p -test ./... || exit 1; done
	for p in $(filter windows/%,$(filter $(TYPECHECK),$(PLATFORMS))); do \
		bin/typecheck $$p ./cmd/kvctl && bin/typecheck $$p -test ./client/... $(OSPACKAGES) || exit 1; \
	done

.PHONY: generate-check
generate-check: generate ## check that the committed protobuf code is up to date
	@git diff --exit-code -- api || { echo 'generated code is stale: commit the result of make generate'; exit 1; }

.PHONY: vulncheck
vulncheck: ## check the programs and the client for known vulnerabilities; downloads the Go vulnerability database (DB=directory with a copy)
	$(TOOL) govulncheck $(if $(DB),-db file://$(abspath $(DB))) ./cmd/... ./client/...

.PHONY: lint-workflows
lint-workflows: ## check the workflows in .github (needs actionlint)
	actionlint

.PHONY: alerts-check
alerts-check: ## test deploy/alerts.yaml (needs promtool, which comes with Prometheus)
	promtool check rules deploy/alerts.yaml
	promtool test rules deploy/alerts_test.yaml

.PHONY: alerts-debian
alerts-debian: promtool ## alerts-check, after unpacking Debian's promtool into bin/ if there is none
	@PATH="$$PATH:$(CURDIR)/bin" $(MAKE) --no-print-directory alerts-check

# The package is unpacked, not installed, so that no service starts. Debian 13 has a package for
# promtool alone, and Debian 12 has it in prometheus.
.PHONY: promtool
promtool:
	@test -x bin/promtool || command -v promtool >/dev/null || { \
		set -e; mkdir -p bin; dir=$$(mktemp -d); trap 'rm -rf $$dir' EXIT; cd $$dir; \
		download() { apt-get -qq download promtool 2>/dev/null || apt-get -qq download prometheus; }; \
		download || { apt-get -qq update; download; }; \
		dpkg-deb -x *.deb .; mv usr/bin/promtool '$(CURDIR)/bin/'; \
	}

.PHONY: linux-only
linux-only:
	@test "$$(uname -s)" = Linux || { echo 'make $(MAKECMDGOALS) needs Linux: see docs/operate/install.md' >&2; exit 1; }

##@ Clusters in one process

.PHONY: txn-model
txn-model: ## search the model of cross-shard transactions, with all protocols in every scenario
	$(GO) test -count=1 ./tests/gate/txnmodel -txnmodel.full

.PHONY: operator
operator: ## let a simulated operator follow every hint of the status through N partitions (N=200 SEED=0)
	$(GO) test -count=1 -v -timeout 120m -run NoCommandLosesWrites ./cmd/kvctl/tests/gate/operator -operator.n $(or $(N),200) -operator.seed $(or $(SEED),0)

.PHONY: client-diff
client-diff: ## demand of the Go client what that of the last release finishes, in N draws (N=200 SEED=drawn CANDIDATE=commit)
	$(GO) test -count=1 -v -timeout 120m ./tests/soak/clientdiff -clientdiff.n $(or $(N),200) -clientdiff.seed $(or $(SEED),0) -clientdiff.candidate '$(CANDIDATE)'

.PHONY: damage
damage: ## damage files of a stopped node; N=trials SEED=first
	$(GO) test -count=1 -v -timeout 120m ./tests/soak/damage -damage.n $(or $(N),200) -damage.seed $(or $(SEED),1)
	$(GO) test -count=1 -timeout 120m -run RandomFaults ./tests/gate/seeding -seeding.n $(or $(N),200) -seeding.seed $(or $(SEED),1)
	$(GO) test -count=1 -run TestBK7 ./cluster/backup/...

.PHONY: growth
growth: ## count the work of operations, growth, repairs and moves with up to 96 nodes on the virtual clock; needs 8 GiB of memory (ONLY=pattern NODES=3,6,9,12,48,96 RATE=10000 SEED=1)
	$(GO) test -count=1 -v -cpu 1 -timeout 120m -run '$(ONLY)' ./tests/gate/growth -growth.costs $(or $(NODES),3$(comma)6$(comma)9$(comma)12$(comma)48$(comma)96) \
		-growth.rate $(or $(RATE),10000) -growth.ops 1000 -growth.grow 48 -growth.repair 30 -growth.bulk 65536 -growth.idle 12 -growth.idle-shards 256 -growth.seed $(or $(SEED),1)

.PHONY: mutants
mutants: ## put known bugs back, one at a time, and see each caught; all can take hours on two cores (ONLY=names ARGS=-list)
	$(GO) run ./internal/cmd/mutants $(if $(ONLY),-only $(ONLY)) $(ARGS)

##@ Real processes

.PHONY: secure
secure: ## run the command-line tests against a cluster with certificates
	$(GO) test -count=1 -timeout 30m ./tests/cli -cli.secure

.PHONY: upgrade
upgrade: ## upgrade a cluster of the last release node by node, killing nodes and going back half way (ROUNDS=20 SEED=1)
	$(GO) test -count=1 -v -timeout 120m ./tests/gate/upgrade -upgrade.rounds $(or $(ROUNDS),20) -upgrade.seed $(or $(SEED),1)

.PHONY: restart
restart: ## restart real nodes in turn under saturating writes, paced by the documented checks (ROUNDS=3 SEED=1)
	$(GO) test -count=1 -v -timeout 120m ./tests/soak/restart -restart.rounds $(or $(ROUNDS),3) -restart.seed $(or $(SEED),1)

.PHONY: contract
contract: ## counters and watches through kill -9 and lost answers (ADDS=100000 EVENTS=1000000 SEED=drawn)
	$(GO) test -count=1 -v -timeout 60m ./tests/soak/contract -contract.adds $(or $(ADDS),100000) -contract.events $(or $(EVENTS),1000000) -contract.seed $(or $(SEED),0)

.PHONY: bank-backups
bank-backups: ## restore N backups and N points in time of a bank under cross-shard transfers (N=50 SEED=drawn)
	$(GO) test -count=1 -v -timeout 60m ./tests/soak/contract -run TestRestores -contract.backups $(or $(N),50) -contract.seed $(or $(SEED),0)

.PHONY: test-grpcurl
test-grpcurl: ## scan and watch seven nodes with grpcurl, through kills and splits; needs grpcurl (GRPCURL=executable)
	$(GO) test -count=1 -v ./tests/soak/contract -run Grpcurl -contract.grpcurl $(or $(GRPCURL),grpcurl)

.PHONY: overload
overload: linux-only ## open N stalled or greedy connections on each port of a node with 1 GiB of memory (N=500 SEED=drawn)
	$(GO) test -count=1 -v -timeout 30m ./tests/soak/overload -overload.conns $(or $(N),500) -overload.seed $(or $(SEED),0)

.PHONY: flood
flood: ## count the nodes' work per refusal while a user floods every port (ROUNDS=5 RATE=100 CONNECTIONS=10 FACTOR=10 EACH=2)
	$(GO) test -count=1 -v -timeout 30m ./tests/soak/flood -flood.rounds $(or $(ROUNDS),5) -flood.rate $(or $(RATE),100) -flood.connections $(or $(CONNECTIONS),10) -flood.factor $(or $(FACTOR),10) -flood.each $(or $(EACH),2)

.PHONY: fault
fault: build ## run real processes under faults and judge what clients saw (DURATION=5m SEED=drawn NODES=5 WORKLOADS= REPORT=torture.html)
	bin/kvctl torture --nodes $(or $(NODES),5) --duration $(or $(DURATION),5m) --seed $(or $(SEED),0) --report $(or $(REPORT),torture.html) $(if $(WORKLOADS),--workloads $(WORKLOADS))

.PHONY: leases
leases: build ## check cache lease hits under faults on real processes (HITS=1000000 DURATION=4m SEED=1 REPORT=torture.html ARGS=--secure)
	bin/kvctl torture --leases --min-hits $(or $(HITS),1000000) --duration $(or $(DURATION),4m) --seed $(or $(SEED),1) --report $(or $(REPORT),torture.html) $(ARGS)

.PHONY: fault-disk
fault-disk: linux-only ## let disks of real nodes hang and run full, also with job queues; needs root, npm and 7 GiB of disk, and can take hours (ONLY=pattern JOBS=40000)
	cd tests/redis/apps/programs && { [ node_modules/.package-lock.json -nt package-lock.json ] || npm ci; }
	$(GO) test -count=1 -v -timeout 6h ./tests/soak/disk -disk.faults -run '$(ONLY)' $(JOBS:%=-disk.jobs %)

# $(call networktest,DIRECTORY) runs the network suite as root, on the programs in that directory.
networktest = $(GO) test -vet=off -count=1 -v -timeout 6h \
	-exec "$$(test $$(id -u) = 0 || echo sudo) env 'PATH=$$PATH:/usr/sbin:$(CURDIR)/bin' 'TEST_PROGRAMS=$(abspath $(1))'" \
	./tests/soak/network $(if $(KEEP),-network.keep $(abspath $(KEEP)))

.PHONY: fault-network
fault-network: network-packages $(if $(TEST_PROGRAMS),,build) ## drop real packets between nodes in network namespaces, behind HAProxy; needs root or sudo (ONLY=pattern PARALLEL=2 KEEP=directory TEST_PROGRAMS=directory of another build)
	$(call networktest,$(or $(TEST_PROGRAMS),bin)) -network.faults -run '$(if $(value ONLY),,TestProxies|)TestFaults/($(value ONLY))' -parallel $(or $(PARALLEL),2)

.PHONY: network-stability
network-stability: network-packages $(if $(TEST_PROGRAMS),,build) ## demand no more elections and failed calls than the last release has; needs root or sudo (ONLY=load|loss|delay|busy DURATION=10m PARALLEL=1 BEFORE=path/to/kvnode KEEP=directory)
	$(call networktest,$(or $(TEST_PROGRAMS),bin)) -network.stability $(or $(DURATION),10m) -run 'TestStability/($(ONLY))' -parallel $(or $(PARALLEL),1) \
		$(if $(BEFORE),-network.before $(abspath $(dir $(BEFORE))))

.PHONY: network-packages
network-packages: linux-only promtool
	@tests/soak/network/install.sh

.PHONY: fault-power
fault-power: linux-only ## cut the power of real nodes under load; needs root (CUTS=25 SEED=drawn, MUTANT=nosync or nosync-history to see it fail)
	$(GO) test -count=1 -v -timeout 60m -run TestPowerCuts ./tests/power -power.cuts $(or $(CUTS),25) -power.seed $(or $(SEED),0) $(if $(MUTANT),-power.mutant $(MUTANT))

.PHONY: resume
resume: linux-only ## resume a watch after many writes, a power cut, splits, merges and moves; needs root, and disk for six times the writes (MIB=2048 SEED=drawn KVCTL=released/kvctl, KILL=1 for kill -9 without root)
	$(GO) test -count=1 -v -timeout 120m -run TestResume ./tests/power -power.resume $(or $(MIB),2048) -power.seed $(or $(SEED),0) $(if $(KILL),-power.kill) $(if $(KVCTL),-power.kvctl $(abspath $(KVCTL)))

.PHONY: drill
drill: ## back a secure cluster up to SeaweedFS under load, destroy it and restore it; needs weed and promtool on the PATH (FILE=records.ndjson)
	CGO_ENABLED=0 $(GO) test -count=1 -v -timeout 30m ./tests/soak/drill -drill.run $(if $(FILE),-drill.file $(abspath $(FILE)))

.PHONY: drill-recording
drill-recording: ## kill the node that records changes, take its location away, and restore random times (SIZE=full or short, SEED=1)
	CGO_ENABLED=0 $(GO) test -count=1 -v -timeout 45m ./tests/soak/drill -run RecordingDrill -recording.size $(or $(SIZE),full) -recording.seed $(or $(SEED),1)

.PHONY: drill-standby
drill-standby: ## lose a site and switch sites under load; ONLY=Races makes commands compete, ONLY=Measure reports times, and both need weed (ROUNDS=20 SEED=1 KEYS=10000 ONLY=pattern)
	CGO_ENABLED=0 $(GO) test -count=1 -v -timeout 90m ./tests/soak/drill -run '$(or $(ONLY),TestStandby)' \
		-standby.rounds $(or $(ROUNDS),20) -standby.seed $(or $(SEED),1) -standby.keys $(or $(KEYS),10000)

##@ Scaling

SCALETEST = $(GO) test -count=1 -v -timeout 4h ./tests/soak/scale -scale.run $(if $(SIZE),-scale.size $(SIZE)) $(if $(RATE),-scale.rate $(RATE)) $(if $(KEEP),-scale.keep $(abspath $(KEEP))) $(ARGS)

.PHONY: scale-demo
scale-demo: ## grow, shrink, heal and split a cluster under load, and check what clients saw (FILE=records.ndjson PART=nodes|shards UPGRADE=1 RATE=64MiB KEEP=new-directory)
	$(SCALETEST) -run TestScale $(if $(FILE),-scale.file $(abspath $(FILE))) $(if $(PART),-scale.part $(PART)) $(if $(UPGRADE),-scale.upgrade)

.PHONY: scale-growth
scale-growth: ## grow from three to nine nodes under load; all must lead data in time, and no request may fail (SIZE=256MiB WITHIN=3m)
	$(SCALETEST) -run TestGrowth $(if $(WITHIN),-scale.within $(WITHIN))

.PHONY: scale-saturation
scale-saturation: linux-only ## saturate nodes whose data is 200 times their cache, through an outage and a move (SIZE=5GiB per node, MINUTES=30 KEEP=directory to reuse the data)
	$(SCALETEST) -run TestSaturation $(if $(MINUTES),-scale.minutes $(MINUTES))

.PHONY: scale-move
scale-move: ## move a large shard while its receiver, its leader and its sender are killed (SIZE=4GiB RATE=64MiB KEEP=directory to reuse the data)
	$(SCALETEST) -run TestInterruptedMove

.PHONY: scale-export
scale-export: linux-only ## export busy keys at one moment, in bounded memory of kvctl and the nodes (KEYS=10000000)
	$(SCALETEST) -run TestExportOfBusyKeys $(if $(KEYS),-scale.keys $(KEYS))

.PHONY: scale-repair
scale-repair: ## measure the time of repairs, and the rate and latency of clients meanwhile (SIZE=1GiB CALLERS=16,2,0 BEFORE=path/to/an/earlier/kvnode KEEP=directory to reuse the data)
	$(SCALETEST) -run TestRepairUnderLoad $(if $(CALLERS),-scale.callers $(CALLERS)) $(if $(BEFORE),-scale.before $(abspath $(BEFORE)))

##@ Redis

REDISTEST = cd tests/redis && PATH="$$PATH:$(CURDIR)/bin" $(GO) test -vet=off -count=1 -v -timeout 30m

.PHONY: test-redis
test-redis: test-redis-go ## compare replies with redis-server, run the Go Redis clients through faults, and follow the tutorials; needs redis-server (COMMANDS=100000 SEED=1)
	$(REDISTEST) ./tours
	$(REDISTEST) ./differential -redis.commands $(or $(COMMANDS),100000) -redis.seed $(or $(SEED),1)

.PHONY: test-redis-go
test-redis-go: ## run the Go Redis clients through faults, and a job queue that is driven by scripts
	$(REDISTEST) ./clients -run '^TestGo'
	$(REDISTEST) ./internal/ledger
	$(REDISTEST) ./apps -run TestApplications/GoQueue/Ringfort

.PHONY: redis-clients
redis-clients: lint-redis test-redis ## install what is missing, then run test-redis and the Python, JavaScript and command-line clients (PYTHON=/usr/bin/python3)
	$(REDISTEST) ./clients -skip '^TestGo' $(if $(PYTHON),-redis.python $(PYTHON))
	$(REDISTEST) ./migration -run TestTheCheck $(if $(PYTHON),-redis.python $(PYTHON))

.PHONY: redis-migration
redis-migration: redis-packages ## run the procedure of docs/redis/migrate.md with live writes; needs redis-shake 4.2.0
	$(REDISTEST) ./migration

.PHONY: redis-apps
redis-apps: redis-apps-packages ## run ten job queues and other applications on Ringfort and on Redis; needs micromamba (ONLY=Celery)
	$(REDISTEST) ./apps -run 'TestApplications/$(ONLY)'

.PHONY: redis-apps-faults
redis-apps-faults: redis-apps-packages ## account for the jobs of Sidekiq, Celery and BullMQ under faults, also on Redis (JOBS=10000 ROUNDS=3 ONLY=Celery/Ringfort)
	$(REDISTEST) -timeout 90m -parallel 4 ./apps -run 'TestFaults/$(ONLY)' $(JOBS:%=-apps.jobs %) $(ROUNDS:%=-apps.rounds %)

# The programs are built first, because a delayed network cannot download their modules.
APPSTEST = $(REDISTEST) -timeout 6h ./apps $(DELAY:%=-apps.delay %) $(NODES:%=-apps.nodes %)

.PHONY: redis-backlogs
redis-backlogs: build redis-apps-packages ## run job queues with large backlogs on Ringfort and on Redis (ONLY=BullMQ-drain/Ringfort SKIP=backlog JOBS=100000 DELAY=2ms)
	$(APPSTEST) -run 'TestBacklogs/$(ONLY)' $(if $(SKIP),-skip 'TestBacklogs/($(SKIP))') $(JOBS:%=-apps.backlog %)

.PHONY: bench-bullmq
bench-bullmq: build redis-apps-packages ## benchmark BullMQ beside Redis (ONLY=tag-leader ROUNDS=3 DURATION=3s DELAY=2ms NODES=5 BEFORE=path/to/kvnode)
	$(APPSTEST) -run 'TestBullMQRates/./($(ONLY))' $(ROUNDS:%=-apps.rounds %) $(DURATION:%=-apps.duration %) $(if $(BEFORE),-apps.before $(abspath $(BEFORE)))

.PHONY: redis-groups-faults
redis-groups-faults: ## account for the entries of a consumer group under faults (ENTRIES=100000 ROUNDS=3)
	$(REDISTEST) ./apps -run TestCG1 $(ENTRIES:%=-apps.entries %) $(ROUNDS:%=-apps.rounds %)

.PHONY: redis-packages
redis-packages: ## install the Debian and npm packages that the Redis tests need; starts no service
	tests/redis/install.sh

.PHONY: redis-apps-packages
redis-apps-packages: ## install the applications from Debian, conda-forge and npm; starts no service
	tests/redis/install.sh apps

.PHONY: lint-redis
lint-redis: redis-packages ## type-check the JavaScript and Python of the Redis tests
	cd tests/redis/drivers && node_modules/.bin/tsc && mypy --strict --cache-dir /dev/null driver.py ../../../deploy/redis-migrate.py

.PHONY: lint-redis-apps
lint-redis-apps: ## check the programs that run the applications
	tests/redis/install.sh lint-apps
	cd tests/redis/apps/programs && node_modules/.bin/tsc && mypy *.py && ruby -wc sidekiq_app.rb && printf '%s\n' *.php | xargs -n 1 php -l

##@ PostgreSQL

# The tests mostly wait, so more of them run at once than there are cores.
.PHONY: test-postgres
test-postgres: postgres-packages ## run the read-through cache in front of PostgreSQL, with killed writers and beside the last release (ONLY=pattern)
	cd tests/postgres && $(GO) test -vet=off -count=1 -v -timeout 20m -parallel 6 -run '$(ONLY)' .

.PHONY: bench-postgres
bench-postgres: postgres-packages ## compare the CPU time and latency of queries with those of cache misses and hits (DURATION=2s)
	cd tests/postgres && $(GO) test -vet=off -count=1 -v -run TestCosts . -postgres.measure $(or $(DURATION),2s)

.PHONY: postgres-packages
postgres-packages: linux-only ## install Debian's PostgreSQL if it is missing; starts no service
	@tests/postgres/install.sh

##@ etcd

ETCDTEST = PATH="$(CURDIR)/bin:$$PATH" $(GO) test -count=1 -v -timeout 60m ./tests/etcd -etcd.run

.PHONY: etcd-diff
etcd-diff: bin/etcd ## compare random requests with etcd, and check the digests that the gate uses (N=100000 SEED=drawn RECORD=1)
	$(ETCDTEST) -run TestDiff $(N:%=-etcd.requests %) $(SEED:%=-etcd.seed %) $(if $(RECORD),-etcd.record)

.PHONY: etcd-etcdctl
etcd-etcdctl: bin/etcdctl ## run the commands of etcdctl, and its watches, locks and elections through kills
	$(ETCDTEST) -run TestEtcdctl

.PHONY: etcd-nodejs
etcd-nodejs: ## type-check a program with the npm package etcd3, and run it through kills
	cd tests/etcd/nodejs && { [ node_modules/.package-lock.json -nt package-lock.json ] || npm ci; } && node_modules/.bin/tsc
	$(ETCDTEST) -run TestNodeJS

.PHONY: etcd-patroni
etcd-patroni: linux-only ## run Patroni through kills, a failover and a partition; needs Debian's patroni, python3-etcd and postgresql
	$(ETCDTEST) -run TestPatroni

##@ The web console and the examples

.PHONY: test-console
test-console: build console-packages ## drive the web console in headless Chromium; installs it and nginx if they are missing (ONLY=pattern CHROMIUM=executable SCREENSHOTS=dir)
	tests/console/install.sh
	cd tests/console && node --test --test-concurrency=4 --test-reporter=spec $(if $(ONLY),--test-name-pattern='$(ONLY)') *.test.js

.PHONY: lint-console
lint-console: console-packages ## type-check the JavaScript of the web console and of its tests
	cd tests/console && node_modules/.bin/tsc -p tsconfig.static.json && node_modules/.bin/tsc

.PHONY: console-packages
console-packages:
	cd tests/console && { [ node_modules/.package-lock.json -nt package-lock.json ] || npm ci; }

EXAMPLES := docs/examples/typescript

.PHONY: test-examples
test-examples: build tests/httpdocs/generated ## run the TypeScript examples through failovers, and the code of the HTTP page (ONLY=pattern FIRST_PORT=free)
	cd tests/httpdocs && node --import tsx --test --test-concurrency=1 --test-reporter=spec $(if $(ONLY),--test-name-pattern='$(ONLY)') *.test.ts

.PHONY: lint-examples
lint-examples: tests/httpdocs/generated ## generate, lint and type-check the TypeScript examples and their tests
	cd $(EXAMPLES) && npm run --silent check
	cd tests/httpdocs && ../../$(EXAMPLES)/node_modules/.bin/biome ci && node_modules/.bin/tsc

$(EXAMPLES)/generated: api/kv/v1/*.proto $(EXAMPLES)/buf.gen.yaml
tests/httpdocs/generated: docs/develop/http.md tests/httpdocs/extract.ts $(EXAMPLES)/generated
$(EXAMPLES)/generated tests/httpdocs/generated: %/generated: %/package.json %/package-lock.json node/ports/httpapi/openapi.yaml
	cd $* && { [ node_modules/.package-lock.json -nt package-lock.json ] || npm ci --ignore-scripts; }
	cd $* && { npm run --silent generate && touch generated || { rm -rf generated; exit 1; }; }

##@ Deployment

.PHONY: dist-check
dist-check: linux-only ## make a release and try it: unit, package, image, Compose file, arm64, Kubernetes manifests; needs root and the programs in docs/operate/install.md (ONLY=pattern)
	cd deploy/dist && $(GO) test -count=1 -v -timeout 30m -run '$(ONLY)' .

.PHONY: manifest
manifest: ## generate deploy/kubernetes.yaml from the Helm chart (needs helm)
	$(GO) test -count=1 ./tests/kubernetes -run TestManifestIsUpToDate -update

.PHONY: kubernetes
kubernetes: linux-only build ## install, upgrade and scale the Helm chart on a real control plane; needs root and the programs in docs/operate/kubernetes.md (ONLY=pattern DNSTTL=30s)
	helm lint --strict deploy/helm
	$(GO) test -count=1 -v -timeout 60m ./tests/kubernetes -run '$(ONLY)' -kubernetes.run $(if $(DNSTTL),-kubernetes.dns-ttl $(DNSTTL))

##@ Benchmarks

.PHONY: bench
bench: ## micro-benchmarks of the hot path
	$(GO) test -run '^$$' -bench . -benchmem ./shardmap ./raftstore/... ./tests/gate/groups ./client ./node/data/kvserver

.PHONY: bench-age
bench-age: build ## measure the CPU time of the backup commands on locations of 10 and 30 days (SHARDS=6 BEFORE=path/to/kvctl to compare the output)
	$(GO) test -count=1 -v -timeout 30m ./cluster/backup -run '^TestKvctl' -age.kvctl $(CURDIR)/bin/kvctl $(SHARDS:%=-age.shards %) $(if $(BEFORE),-age.before $(abspath $(BEFORE)))

.PHONY: bench-catchup
bench-catchup: linux-only ## benchmark watches that read the history files (MIB=2048 DURATION=10s)
	$(GO) test -count=1 -v -timeout 30m ./tests/soak/catchup -catchup.mib $(or $(MIB),2048) $(DURATION:%=-catchup.duration %)

.PHONY: bench-ranges
bench-ranges: ## benchmark scans and ranges in transactions on three nodes (SHARDS=6 ONLY=list|create|busy|break|full|slow|snapshot|quota ROUNDS=3 DURATION=1s)
	$(GO) test -count=1 -v -timeout 60m ./tests/soak/contract -run 'TestRangeRates/($(ONLY))' $(SHARDS:%=-contract.range-shards %) -contract.bench-rounds $(or $(ROUNDS),3) $(DURATION:%=-contract.bench-duration %)

.PHONY: bench-table
bench-table: linux-only build peers-tool bin/etcd bin/etcdctl ## time every request through every interface, beside etcd and Redis; run make redis-packages first (ROWS=headline|http|pattern ROUNDS=3 DURATION=400ms KEYS=100000 BEFORE=path/to/kvnode JSON=table.json ARGS=-list)
	bin/peers table $(strip -rows '$(ROWS)' $(ROUNDS:%=-rounds %) $(DURATION:%=-duration %) $(KEYS:%=-keys %) \
		$(BEFORE:%=-ringfort before=% -ringfort Ringfort=) $(JSON:%=-json %)) $(ARGS)

.PHONY: bench-ttl
bench-ttl: linux-only build peers-tool ## compare reads of keys with a TTL and misses of a read-through cache with plain requests (ROWS=read|miss ROUNDS=3 BEFORE=path/to/kvnode ARGS=-h)
	bin/peers ttl $(strip -rows '$(ROWS)' $(ROUNDS:%=-rounds %) $(BEFORE:%=-ringfort before=% -ringfort Ringfort=)) $(ARGS)

.PHONY: bench-namespaces
bench-namespaces: linux-only build peers-tool ## measure idle etcd namespaces, and a quiet one beside a busy one (PARTS=idle,neighbors,large)
	bin/peers namespaces $(PARTS:%=-parts %) $(DURATION:%=-duration %) $(ARGS)

.PHONY: bench-peers
bench-peers: linux-only build peers-tool bin/etcd ## benchmark Ringfort beside etcd, NATS and Redis (SUITE=compare|turns|txn|redis|collections|cache|ephemeral|connections DELAY=10ms SHAPES=256/64 LOADS=put,A PARTS=commit KEYS=1000000 RATE=half ROUNDS=3 BEFORE=path/to/kvnode CHART=peers.svg JSON=peers.json ARGS=-h)
	cd tests/peers && $(GO) build -o $(CURDIR)/bin/nats-server github.com/nats-io/nats-server/v2
	bin/peers $(strip $(SUITE) $(DELAY:%=-delay %) $(SHAPES:%=-shapes %) $(LOADS:%=-loads %) $(PARTS:%=-parts %) $(KEYS:%=-keys %) \
		$(RATE:%=-rate %) $(ROUNDS:%=-rounds %) $(BEFORE:%=-ringfort before=% -ringfort Ringfort=) $(CHART:%=-chart %) $(JSON:%=-json %)) $(ARGS)

.PHONY: bench-large
bench-large: linux-only build peers-tool bin/etcd ## benchmark restores, deletes, scans and requests on millions of keys; needs 30 GB of disk and hours (KEYS=1000000,4000000 ROWS=load,list-tag|all SYSTEMS=etcd,ringfort ROUNDS=3 BEFORE=path/to/kvnode JSON=large.json ARGS=-h)
	bin/peers large $(strip $(KEYS:%=-keys %) $(ROWS:%=-rows %) $(SYSTEMS:%=-systems %) $(ROUNDS:%=-rounds %) \
		$(BEFORE:%=-ringfort before=% -ringfort Ringfort=) $(JSON:%=-json %)) $(ARGS)

.PHONY: bench-scale
bench-scale: linux-only build peers-tool bin/etcd ## measure throughput by cluster size, with an equal CPU quota for each node; needs root (NODES=3,6,9 LOADS=get,list SYSTEMS=new,grown,etcd ROUNDS=5 BEFORE=path/to/kvnode CHART=scaling.svg JSON=scaling.json ARGS=-h)
	bin/peers scale $(strip $(NODES:%=-nodes %) $(LOADS:%=-loads %) $(SYSTEMS:%=-systems %) $(ROUNDS:%=-rounds %) \
		$(BEFORE:%=-ringfort before=% -ringfort Ringfort=) $(CHART:%=-chart %) $(JSON:%=-json %)) $(ARGS)

.PHONY: bench-backups
bench-backups: linux-only build peers-tool ## measure backups to a directory and to SeaweedFS by cluster size, with an equal CPU quota for each node; needs root, and weed on the PATH (NODES=3,6 ROUNDS=3 ARGS=-h)
	$(GO) test -count=1 -v -timeout 60m ./tests/seaweed -seaweed.command \
		'$(CURDIR)/bin/peers backups -bin $(CURDIR)/bin -to directory,s3://drill/speed $(NODES:%=-nodes %) $(ROUNDS:%=-rounds %) $(ARGS)'

.PHONY: bench-stalls
bench-stalls: linux-only build peers-tool bin/etcd ## measure what a killed, paused or slow leader costs clients, beside etcd (FAULTS=kill,pause,restart,cut,slow-cpu,slow-disk PAUSES=50 SYSTEMS=etcd,ringfort ARGS=-h)
	bin/peers stalls $(strip $(FAULTS:%=-faults %) $(PAUSES:%=-pauses %) $(SYSTEMS:%=-systems %)) $(ARGS)

.PHONY: bench-stability
bench-stability: linux-only build peers-tool ## count needless elections and failed calls, beside the last release; needs root (CONDITIONS=load,disks,delay,busy DURATION=10m BEFORE=path/to/kvnode ARGS=-h)
	bin/peers stability $(strip $(CONDITIONS:%=-conditions %) $(DURATION:%=-duration %) $(BEFORE:%=-ringfort before=% -ringfort Ringfort=)) $(ARGS)

bin/etcd: tests/peers/go.mod
	cd tests/peers && $(GO) build -o $(CURDIR)/bin/etcd go.etcd.io/etcd/server/v3

bin/etcdctl: tests/peers/go.mod
	cd tests/peers && $(GO) build -o $(CURDIR)/bin/etcdctl go.etcd.io/etcd/etcdctl/v3

# Built without cgo like kvnode, so that Pebble alone allocates as it does in a node.
.PHONY: peers-tool
peers-tool:
	cd tests/peers && CGO_ENABLED=0 $(GO) build -trimpath -o $(CURDIR)/bin/peers .
