# The commands of CONTRIBUTING.md. The three tiers of tests are "make test", "make ci" and "make release-check".

GO       ?= go
# Programs that tests and lint need, built once from pinned modules.
BIN      := $(CURDIR)/bin

.PHONY: test test-store test-platforms platform-deps pythons ci release-check slow long race-all planted lint fmt generate build unit race serial encrypted roles explore packages size small fuzz bench bench-backup bench-embedded bench-deps deps clean demo release vulnerabilities site test-site

# Go obeys only the last -tags, so ours repeat those in the user's GOFLAGS.
USER_FLAGS := $(shell $(GO) env GOFLAGS)
USER_TAGS  := $(patsubst -tags=%,%,$(lastword $(filter -tags=%,$(USER_FLAGS:--%=-%))))

# On a fresh machine, compiling is half of the tests' time (docs/design/testing.md). So they build
# without DWARF, inline only where that saves more than it costs, and all use the same tags
# and the position-independent code that the C library needs: each package is compiled once.
INLINED := std github.com/ncruces/... github.com/klauspost/... golang.org/x/crypto/... \
           $(patsubst %,github.com/stardustdb/stardust/internal/%/...,base storage db slatedb testing/noise)
# With -trimpath, another checkout finds them compiled too.
QUICK   := -trimpath -tags=invariants$(USER_TAGS:%=,%) '-toolexec=env GOGC=400 GOMEMLIMIT=2GiB' '-gcflags=all=-dwarf=false -l' \
           $(INLINED:%=-gcflags=%=-dwarf=false) $(if $(filter linux/amd64 linux/arm64,$(lastword $(shell $(GO) version))),-buildmode=pie)
CHECKS  := demo test test-store test-platforms ci release-check slow long race-all planted deps lint unit race serial encrypted roles small explore packages test-site
$(CHECKS): export GOFLAGS := $(USER_FLAGS) $(QUICK)
$(CHECKS): export GORACE := atexit_sleep_ms=0

# The short tests of both halves. They need only Go, and install nothing.
test: unit
	@echo; echo "the short tests passed; make ci adds what was left out:"
	@echo "  - tests with other programs: servers, clients, a browser, the mount, C, Python, Node and Rust"
	@echo "  - the other packages; PACKAGES=./... has the short tests of most"
	@echo "  - longer tests, more seeds, and the race detector"
	@echo "  - linters"
	@echo "make release-check adds the built packages, other platforms, planted bugs and new seeds"

# Whether a bucket is fit for Stardust. It runs as the caller, whose credentials it needs.
test-store: export STARDUST_TEST_STORE := $(value URL)
test-store:
	@[ -n "$$STARDUST_TEST_STORE" ] || { echo "name a bucket: make test-store URL=s3://bucket/prefix" >&2; exit 2; }
	$(GO) test -vet=off -timeout 1h -count=1 -v ./e2e/store -run TestYourBucket

# With the flags of the tests, so that "make test" finds all packages compiled.
demo:
	$(GO) run ./cmd/stardust demo

# What must hold before a change lands, and before a release. PARTS selects some parts, such as
# "make release-check PARTS=slow". Each part is a target too.
ci: PARTS := serial race lint size
ci: export STARDUST_WITHOUT := wine,qemu,mingw,sshfs,ceph,newest-python,python-models,$(STARDUST_WITHOUT)
release-check: PARTS := explore race-all test-platforms packages planted small encrypted roles test-site slow
release-check: platform-deps pythons

# A missing program stops them, unless STARDUST_WITHOUT names it. What went untested is named
# again at the end, after the packages whose tests took longest.
# Two parts run at a time. Then "slow" has the machine to itself, since its loads fill it.
ci release-check: deps
	@$(GO) run ./tools/needs >$(BIN)/needs.txt; status=$$?; cat $(BIN)/needs.txt; exit $$status
	@echo 0 >$(BIN)/status; for parts in "$(filter-out slow,$(PARTS))" "$(filter slow,$(PARTS))"; do \
	    [ -z "$$parts" ] || $(MAKE) --no-print-directory -k -j2 $$(printf 'timed-%s ' $$parts) || echo 1 >$(BIN)/status; \
	  done 2>&1 | tee $(BIN)/test.log
	@echo; grep -aE '^the part .* took|ran [0-9]+ new seeds' $(BIN)/test.log
	@echo; echo "slowest packages, in seconds:"; \
	  awk '$$1 == "ok" && $$3 ~ /s$$/ { printf "%7.1f  %s\n", $$3, $$2 }' $(BIN)/test.log | sort -rn | head -15
	@echo; cat $(BIN)/needs.txt; \
	  if [ "$$(cat $(BIN)/status)" = 0 ]; then echo "all tests passed"; else grep -aE '^(--- FAIL|FAIL|make.*Error)' $(BIN)/test.log; exit 1; fi

timed-%:
	@began=$$(date +%s); $(MAKE) --no-print-directory $*; status=$$?; \
	  echo "the part $* took $$(($$(date +%s) - began)) seconds"; exit $$status

# Debian packages, npm modules and servers that tests run as real processes.
deps:
	@mkdir -p $(BIN)
	tools/install-test-deps.sh

build:
	$(GO) build ./...
	$(GO) build -o $(BIN)/stardust ./cmd/stardust

# golangci-lint has vet, staticcheck and gofumpt in it: .golangci.yml.
lint: $(BIN)/golangci-lint
	tools/lint/go.sh
	GO=$(GO) tools/lint/c.sh
	GO=$(GO) tools/lint/scripts.sh

fmt: $(BIN)/golangci-lint
	$(BIN)/golangci-lint fmt ./...

# The reference of commands, from their help. The accessors of SlateDB's FlatBuffers, by the compiler
# that internal/testing/need pins. Tests hold that both are current.
generate:
	$(GO) test ./cmd/stardust -run TestTheReferenceIsCurrent -update
	@$(GO) run ./tools/needs flatc
	$(GO) generate ./internal/slatedb/slateformat

$(BIN)/golangci-lint: tools.mod tools.sum
	$(GO) build -modfile=tools.mod -ldflags='-s -w' -o $@ github.com/golangci/golangci-lint/v2/cmd/golangci-lint

# "make lint" has vet in it: without it "go test" need not check every package again.
# Root runs the tests as an ordinary user, and then those that need root.
ASUSER := $(BIN)/asuser$(shell $(GO) env GOEXE)
TEST   := $(GO) test -vet=off -timeout 90m -count=1 -exec $(ASUSER)
unit race race-all serial encrypted roles slow long explore packages ci release-check: $(ASUSER)

$(ASUSER): $(wildcard tools/asuser/*.go internal/testing/need/*.go)
	$(GO) build -o $@ ./tools/asuser

# A test says itself how it is run: see internal/testing/need/marks.go. MARKED prints a pattern for
# the tests with a mark, and then their packages.
MARKED       := $(GO) run ./tools/marked
SKIP_NO_RACE := -skip "$$($(MARKED) NoRace | head -1)"

# LEFT names a directory in which "unit" notes the tests that it leaves to "serial": see tools/asuser/left.go.
unit serial: export STARDUST_LEFT := $(LEFT)

# The main packages reach the others through the public interfaces, and each package more costs a link.
# What takes long or runs other programs is left out, as are the packages that build programs.
# More packages run at a time than there are cores, so that one computes while another waits.
# The longest come first, so that none runs alone at the end.
AT_A_TIME        := $$(($$(getconf _NPROCESSORS_ONLN 2>/dev/null || echo 2) + 2))
PACKAGES         := ./...
PROGRAM_PACKAGES := ./bench/... ./cmd/libstardust ./e2e/... ./internal/testing/compat
MAIN_PACKAGES    := ./bucketdb ./cmd/stardust ./apitest ./gateway/sidecar ./mirror ./apitest/faults ./mirror/internal/simtest ./slatedb .
unit: PACKAGES := $(MAIN_PACKAGES)
unit:
	STARDUST_WITHOUT=programs GOGC=400 $(TEST) -p $(AT_A_TIME) -short $(SKIP_NO_RACE) $$($(GO) list -e $(PACKAGES) | grep -vxF "$$($(GO) list -e $(PROGRAM_PACKAGES))")

# Every test of every package, with all programs. Only those that call need.BeforeRelease skip, and "slow" runs them.
serial:
	GOGC=400 $(TEST) -p $(AT_A_TIME) $(PACKAGES)

# The load tests bound memory. So packages run one at a time, with the default GOGC.
slow:
	tests=$$($(MARKED) BeforeRelease) && STARDUST_RELEASE=1 $(TEST) -p 1 -timeout 1h -run $$tests

# The race detector watches the packages that tools/concurrent.sh finds. It leaves out the tests that say so,
# and these packages: one goroutine's arithmetic, programs in other languages, and simulations.
SERIAL_PACKAGES := ./cmd/libstardust ./e2e/... ./examples/... ./internal/storage/chunk ./internal/testing/... ./internal/base/dust ./mirror/internal/simtest ./tools/...

# The race detector leaves SQLite, zstd, Argon2 and the search for cut points alone: they
# compute on memory of their own, and watching them took three quarters of the time.
COMPUTING := github.com/ncruces/go-sqlite3-wasm github.com/klauspost/compress golang.org/x/crypto/argon2 github.com/stardustdb/stardust/internal/storage/chunk
UNWATCHED := $(COMPUTING:%='-gcflags=%/...=-dwarf=false -race=false')
# Go's allocators for small sizes would hide from the detector that such a package reuses memory, which then looks like a race.
RACE_EXPERIMENT := nosizespecializedmalloc

# Without a C compiler, which the race detector builds with, the tests run all the same.
# "make ci" allows that only with STARDUST_WITHOUT=race.
# "race" has the short tests that start goroutines. "race-all" has the others, the longer ones and those with programs too.
race: export STARDUST_WITHOUT := programs,$(STARDUST_WITHOUT)
race: ONLY := -short -run "$$($(MARKED) Concurrent | head -1)"
race: PACKAGES := $$($(MARKED) Concurrent | tail -n +2)
race race-all:
	@if $(GO) run ./tools/needs race; then set -- -race -buildmode=default $(UNWATCHED); fi; \
	  GOEXPERIMENT=$(RACE_EXPERIMENT) $(TEST) "$$@" $(ONLY) $(SKIP_NO_RACE) $$(GO=$(GO) tools/concurrent.sh $(PACKAGES) | grep -vxF "$$($(GO) list -e $(SERIAL_PACKAGES) $(if $(ONLY),$(PROGRAM_PACKAGES)))")

# The hardest tests once more, with encrypted files and buckets.
encrypted:
	tests=$$($(MARKED) AlsoEncrypted) && GOGC=400 STARDUST_ENCRYPTED=1 $(TEST) -short -run $$tests

# The API's short tests once more in a guest, and in a process that has taken over.
roles:
	for role in guest successor; do STARDUST_ROLE=$$role GOGC=400 $(TEST) -short $(SKIP_NO_RACE) ./apitest || exit; done

# New seeds of each simulation, for this time. The limit on a package's time only ends a hang.
EXPLORE := 2m
explore:
	GO=$(GO) GOGC=400 tools/explore.sh $(EXPLORE) $(TEST) -p $(AT_A_TIME) -timeout $(if $(filter file,$(origin EXPLORE)),40m,0)

# Hours of fixed seeds and of kills, the whole crash sweep, and every planted bug.
long:
	tests=$$($(MARKED) Long) && STARDUST_LONG=1 GOGC=400 $(TEST) -timeout 5h -run $$tests

# That the program of a release stays within its limit.
size:
	GO=$(GO) tools/release.sh size

# Builds a release for this platform, unless DIST names one, and installs it as a user does.
packages: pythons
ifndef DIST
	rm -rf $(BUILD)/dist
	GO=$(GO) DIST=$(BUILD)/dist TARGETS=$(SYSTEM)/$$($(GO) env GOARCH) tools/release.sh
endif
	STARDUST_DIST="$(abspath $(or $(DIST),$(BUILD)/dist))" $(TEST) ./e2e/packages

# The manual and the references of Python and Node, as a searchable site.
site:
	tools/install-test-deps.sh site
	PYTHONPATH="$(BIN)/_site:$(CURDIR)/bindings/python" python3 tools/site/build.py "$(BUILD)/site"

test-site: site
	if $(GO) run ./tools/needs chromium; then node e2e/page/site.mjs "$(BUILD)/site" "$$(command -v chromium || command -v chromium-browser || command -v google-chrome)"; fi

# That the seeded tests can fail.
planted:
	GO=$(GO) tools/planted.sh

# What has no need of 64 bits, on 32.
small:
	tools/test-32bit.sh

# Windows under Wine, arm64 under qemu-user, a share, vet for macOS, and lint for both: docs/design/testing.md.
test-platforms: platform-deps $(BIN)/golangci-lint
	GO=$(GO) tools/test-platforms.sh

# Known vulnerabilities in what the code calls. It asks Go's database of them, so it needs the internet.
vulnerabilities:
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.9.0 ./...

pythons:
	tools/install-test-deps.sh pythons

platform-deps:
	tools/install-platform-deps.sh

# A minute for every fuzzer.
fuzz:
	tools/fuzz.sh 60s

bench:
	$(GO) run ./bench

bench-deps: deps
	tools/install-bench-peers.sh

# The comparison with restic, kopia and borg. It rewrites its section of the page.
ROUNDS ?= 3
bench-backup:
	tools/install-bench-peers.sh
	$(GO) run ./bench -only backup -files 100000 -rounds $(ROUNDS) -page docs/benchmarks.md

# The library beside SQLite, a directory, bbolt and Pebble. Then Python beside sqlite3, and Node beside better-sqlite3.
bench-embedded: export STARDUST_LIBRARY = $(abspath $(BUILD)/$(SONAME))
bench-embedded: shared
	$(GO) run -C bench/embedded . -rounds $(ROUNDS)
	$(GO) run -C bench/embedded . -rounds $(ROUNDS) -queries 100000
	PYTHONPATH=bindings/python python3 bench/embedded/calls.py
	PYTHONPATH=bindings/python python3 bench/embedded/queries.py
	test -d $(BUILD)/python-peers || python3 -m pip install --quiet --target $(BUILD)/python-peers agentfs-sdk==0.6.4 diskcache==5.6.4
	PYTHONPATH=bindings/python:$(BUILD)/python-peers python3 bench/embedded/peers.py
	test -d bindings/node/node_modules || npm ci --prefix bindings/node
	test -d bench/embedded/node_modules || npm install --no-save --prefix bench/embedded better-sqlite3@12.11.1
	node bench/embedded/calls.js

include tools/install.mk

# All that a user installs, into dist/. TARGETS=linux/amd64 builds one platform.
release:
	GO=$(GO) tools/release.sh

clean:
	rm -rf $(BIN) build dist .lint-cache
