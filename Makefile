# The commands of CONTRIBUTING.md. CI runs "make test", "make ci" and "make test-platforms".

GO       ?= go
# Programs that tests and lint need, built once from pinned modules.
BIN      := $(CURDIR)/bin

.PHONY: test test-platforms ci planted lint fmt generate build unit race serial encrypted roles seeds small fuzz bench bench-backup bench-embedded bench-deps deps clean \
        library shared program install install-program install-library uninstall release

# Go obeys only the last -tags, so ours repeat those in the user's GOFLAGS.
USER_FLAGS := $(shell $(GO) env GOFLAGS)
USER_TAGS  := $(patsubst -tags=%,%,$(lastword $(filter -tags=%,$(USER_FLAGS:--%=-%))))

# On a fresh machine, compiling is half of the tests' time (docs/testing.md). So they build
# without DWARF, inline only where that saves more than it costs, and all use the same tags
# and the position-independent code that the C library needs: each package is compiled once.
INLINED := std github.com/stardustdb/stardust/... github.com/ncruces/... github.com/klauspost/... golang.org/x/crypto/...
QUICK   := -tags=invariants$(USER_TAGS:%=,%) '-toolexec=env GOGC=400 GOMEMLIMIT=2GiB' '-gcflags=all=-dwarf=false -l' \
           $(INLINED:%=-gcflags=%=-dwarf=false) $(if $(filter linux/amd64 linux/arm64,$(lastword $(shell $(GO) version))),-buildmode=pie)
CHECKS  := test ci planted deps lint unit race serial encrypted roles small
$(CHECKS): export GOFLAGS := $(USER_FLAGS) $(QUICK)
$(CHECKS): export GORACE := atexit_sleep_ms=0

# The short tests of both halves. They need only Go, and install nothing.
test: unit
	@echo; echo "the short tests passed; make ci adds what was left out:"
	@echo "  - tests with other programs: servers, clients, a browser, the mount, C, Python, Node and Rust"
	@echo "  - the packages $(PROGRAM_PACKAGES)"
	@echo "  - long tests and most seeds; the runs with the race detector, encryption and 32 bits"
	@echo "  - linters and planted bugs"

# Everything that must hold before a change lands. Two parts run at a time, since many tests
# wait for other programs. A missing program stops it, unless STARDUST_WITHOUT names it. What
# went untested is named again at the end, after the packages whose tests took longest.
ci: deps
	@$(GO) run ./tools/needs >$(BIN)/needs.txt; status=$$?; cat $(BIN)/needs.txt; exit $$status
	@{ $(MAKE) --no-print-directory -k -j2 race serial encrypted roles lint small planted; echo $$? >$(BIN)/status; } 2>&1 | tee $(BIN)/test.log
	@echo; echo "slowest packages, in seconds:"; \
	  awk '$$1 == "ok" && $$3 ~ /s$$/ { printf "%7.1f  %s\n", $$3, $$2 }' $(BIN)/test.log | sort -rn | head -15
	@echo; cat $(BIN)/needs.txt; \
	  if [ "$$(cat $(BIN)/status)" = 0 ]; then echo "all tests passed"; else grep -aE '^(--- FAIL|FAIL|make.*Error)' $(BIN)/test.log; exit 1; fi

# Debian packages, npm modules and servers that tests run as real processes.
deps:
	@mkdir -p $(BIN)
	tools/install-test-deps.sh

build:
	$(GO) build ./...
	$(GO) build -o $(BIN)/stardust ./cmd/stardust

# golangci-lint has vet, staticcheck and gofumpt in it: .golangci.yml. What it keeps
# of a run names files by their place: of a checkout that is gone it reports faults
# that are none. So each checkout keeps its own.
lint: export GOLANGCI_LINT_CACHE := $(CURDIR)/.lint-cache
lint: $(BIN)/golangci-lint
	GOGC=400 GOMEMLIMIT=3GiB $(BIN)/golangci-lint run ./...
	cd bench/embedded && $(BIN)/golangci-lint run ./...
	GO=$(GO) tools/lint/scripts.sh

fmt: $(BIN)/golangci-lint
	$(BIN)/golangci-lint fmt ./...

# The accessors of SlateDB's FlatBuffers, by the compiler that internal/need pins.
# A test holds that they are current.
generate:
	@$(GO) run ./tools/needs flatc
	$(GO) generate ./slatedb

$(BIN)/golangci-lint: tools.mod tools.sum
	$(GO) build -modfile=tools.mod -ldflags='-s -w' -o $@ github.com/golangci/golangci-lint/v2/cmd/golangci-lint

# "make lint" has vet in it: without it "go test" need not check every package again.
# Root runs the tests as an ordinary user, and then those that need root.
ASUSER := $(BIN)/asuser$(shell $(GO) env GOEXE)
TEST   := $(GO) test -vet=off -timeout 30m -count=1 -exec $(ASUSER)
unit race serial encrypted roles: $(ASUSER)

$(ASUSER): $(wildcard tools/asuser/*.go internal/need/*.go)
	$(GO) build -o $@ ./tools/asuser

# A test says itself how it is run: see internal/need/marks.go. MARKED prints a pattern for
# the tests with a mark, and then their packages.
MARKED       := $(GO) run ./tools/marked
SKIP_NO_RACE := -skip "$$($(MARKED) NoRace | head -1)"

# What takes long or runs other programs is left out, as are the packages that build programs.
PACKAGES         := ./...
PROGRAM_PACKAGES := ./bench/... ./cmd/libstardust ./e2e/... ./internal/compat
unit:
	STARDUST_WITHOUT=programs GOGC=400 $(TEST) -short $(SKIP_NO_RACE) $$($(GO) list -e $(PACKAGES) | grep -vxF "$$($(GO) list -e $(PROGRAM_PACKAGES))")

# Every test runs once, under the race detector or without. Without run the tests that
# say so, and these packages: one goroutine's arithmetic, programs in other languages, and
# simulations. They keep the invariants that the race detector turns on.
SERIAL_PACKAGES := ./cmd/libstardust ./e2e/... ./examples/... ./internal/chunk ./internal/compat ./internal/dust ./internal/lint ./mirror/simtest

# The race detector leaves SQLite, zstd, Argon2 and the search for cut points alone: they
# compute on memory of their own, and watching them took three quarters of the time.
COMPUTING := github.com/ncruces/go-sqlite3-wasm github.com/klauspost/compress golang.org/x/crypto/argon2 github.com/stardustdb/stardust/internal/chunk
UNWATCHED := $(COMPUTING:%='-gcflags=%/...=-dwarf=false -race=false')

# Without a C compiler, which the race detector builds with, the tests run all the same.
# "make ci" allows that only with STARDUST_WITHOUT=race.
race:
	@if $(GO) run ./tools/needs race; then set -- -race -buildmode=default $(UNWATCHED); fi; \
	  $(TEST) "$$@" $(SKIP_NO_RACE) $$($(GO) list -e ./... | grep -vxF "$$($(GO) list -e $(SERIAL_PACKAGES))")

serial:
	$(TEST) $(SKIP_NO_RACE) $(SERIAL_PACKAGES)
	tests=$$($(MARKED) NoRace) && GOGC=400 $(TEST) -run $$tests

# The hardest tests once more, with encrypted files and buckets.
encrypted:
	tests=$$($(MARKED) AlsoEncrypted) && GOGC=400 STARDUST_ENCRYPTED=1 $(TEST) -short -run $$tests

# The API's short tests once more in a guest, and in a process that has taken over.
roles:
	for role in guest successor; do STARDUST_ROLE=$$role GOGC=400 $(TEST) -short $(SKIP_NO_RACE) ./apitest || exit; done

# The model's and the simulations' many seeds, ten minutes of kills, and a second S3 server:
# about an hour.
seeds:
	tests=$$($(MARKED) Long) && STARDUST_LONG=1 $(GO) test -timeout 3h -v -run $$tests

# That the seeded tests can fail.
planted:
	GO=$(GO) tools/planted.sh

# What has no need of 64 bits, on 32.
small:
	tools/test-32bit.sh

# Windows under Wine, arm64 under qemu-user, a share, and vet for macOS: docs/platforms.md.
test-platforms:
	tools/install-platform-deps.sh
	GO=$(GO) tools/test-platforms.sh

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

# The library beside SQLite, a directory, bbolt and Pebble. Then Python and Node beside a plain file.
bench-embedded: export STARDUST_LIBRARY = $(abspath $(BUILD)/$(SONAME))
bench-embedded: shared
	$(GO) run -C bench/embedded . -rounds $(ROUNDS)
	PYTHONPATH=bindings/python python3 bench/embedded/read.py
	test -d bindings/node/node_modules || npm ci --prefix bindings/node
	node bench/embedded/read.js

# The C library, into build/. Without DWARF it is a third smaller; names stay.
BUILD    := build
COMMA    := ,
SYSTEM   := $(shell $(GO) env GOOS)
ABI      := $(shell sed -n 's/^.define STARDUST_ABI_VERSION //p' cmd/libstardust/stardust.h)
# SONAME is what programs load, and LINKNAME what -lstardust finds.
ifeq ($(SYSTEM),windows)
SONAME   := stardust.dll
LINKNAME := libstardust.dll
LINK     := -w
else ifeq ($(SYSTEM),darwin)
SONAME   := libstardust.1.dylib
LINKNAME := libstardust.dylib
LINK     := -w -extldflags=-Wl,-install_name,@rpath/$(SONAME)
else
SONAME   := libstardust.so.1
LINKNAME := libstardust.so
LINK     := -w -extldflags=-Wl,-soname,$(SONAME)
endif
library: shared
	$(GO) build -buildmode=c-archive -ldflags=-w -o "$(BUILD)/libstardust.a" ./cmd/libstardust
	ln -sf $(SONAME) "$(BUILD)/$(LINKNAME)"

# The shared library alone, which the wheel and the Node package hold.
shared:
	$(GO) build -buildmode=c-shared -ldflags='$(LINK)' -o "$(BUILD)/$(SONAME)" ./cmd/libstardust
	rm -f "$(BUILD)/$(basename $(SONAME)).h"

# The program with its man pages and completions.
program:
	$(GO) build -ldflags='-s -w' -o "$(BUILD)/stardust" ./cmd/stardust
	$(GO) build -ldflags='-s -w' -tags man$(USER_TAGS:%=,%) -o "$(BUILD)/stardust-man" ./cmd/stardust
	rm -rf "$(BUILD)/man" && "$(BUILD)/stardust-man" man "$(BUILD)/man"
	mkdir -p "$(BUILD)/completions"
	for shell in bash zsh fish; do "$(BUILD)/stardust" completion $$shell >"$(BUILD)/completions/stardust.$$shell" || exit; done

# The program and, where Go has a C compiler, the library. DESTDIR is for packages.
PREFIX     ?= /usr/local
BINDIR     ?= $(PREFIX)/bin
LIBDIR     ?= $(PREFIX)/lib
INCLUDEDIR ?= $(PREFIX)/include
MANDIR     ?= $(PREFIX)/share/man
BASHDIR    := $(PREFIX)/share/bash-completion/completions
ZSHDIR     := $(PREFIX)/share/zsh/site-functions
FISHDIR    := $(PREFIX)/share/fish/vendor_completions.d
CGO        := $(filter 1,$(shell $(GO) env CGO_ENABLED))
install: install-program $(if $(CGO),install-library)
	$(if $(CGO),,@echo "the C library is left out: it needs a C compiler and CGO_ENABLED=1")

install-program: program
	install -d "$(DESTDIR)$(BINDIR)" "$(DESTDIR)$(MANDIR)/man1" "$(DESTDIR)$(BASHDIR)" "$(DESTDIR)$(ZSHDIR)" "$(DESTDIR)$(FISHDIR)"
	install -m 755 "$(BUILD)/stardust" "$(DESTDIR)$(BINDIR)/stardust"
	install -m 644 "$(BUILD)"/man/*.1 "$(DESTDIR)$(MANDIR)/man1/"
	install -m 644 "$(BUILD)/completions/stardust.bash" "$(DESTDIR)$(BASHDIR)/stardust"
	install -m 644 "$(BUILD)/completions/stardust.zsh" "$(DESTDIR)$(ZSHDIR)/_stardust"
	install -m 644 "$(BUILD)/completions/stardust.fish" "$(DESTDIR)$(FISHDIR)/stardust.fish"

# Programs find the library by the loader's cache, which only root renews, or by the path
# that pkg-config has them link in.
RPATH    := $(if $(filter /usr/lib% /lib%,$(LIBDIR)),, -Wl$(COMMA)-rpath$(COMMA)$${libdir})
LDCONFIG := if [ -z "$(DESTDIR)" ] && [ "$$(id -u)" = 0 ] && command -v ldconfig >/dev/null; then ldconfig; fi
install-library: library
	install -d "$(DESTDIR)$(LIBDIR)/pkgconfig" "$(DESTDIR)$(INCLUDEDIR)"
	install -m 755 "$(BUILD)/$(SONAME)" "$(DESTDIR)$(LIBDIR)/$(SONAME)"
	ln -sf $(SONAME) "$(DESTDIR)$(LIBDIR)/$(LINKNAME)"
	install -m 644 "$(BUILD)/libstardust.a" "$(DESTDIR)$(LIBDIR)/libstardust.a"
	install -m 644 cmd/libstardust/stardust.h bindings/cpp/stardust.hpp "$(DESTDIR)$(INCLUDEDIR)/"
	sed -e 's|@PREFIX@|$(PREFIX)|; s|@LIBDIR@|$(LIBDIR)|; s|@INCLUDEDIR@|$(INCLUDEDIR)|; s|@VERSION@|$(ABI)|; s|@RPATH@|$(RPATH)|' \
	  cmd/libstardust/stardust.pc.in >"$(BUILD)/stardust.pc"
	install -m 644 "$(BUILD)/stardust.pc" "$(DESTDIR)$(LIBDIR)/pkgconfig/stardust.pc"
	$(LDCONFIG)

# Takes the variables that install took, and leaves the directories.
uninstall:
	rm -f "$(DESTDIR)$(BINDIR)/stardust" "$(DESTDIR)$(MANDIR)/man1/stardust.1" "$(DESTDIR)$(MANDIR)"/man1/stardust-*.1 \
	  "$(DESTDIR)$(BASHDIR)/stardust" "$(DESTDIR)$(ZSHDIR)/_stardust" "$(DESTDIR)$(FISHDIR)/stardust.fish" \
	  "$(DESTDIR)$(LIBDIR)/$(SONAME)" "$(DESTDIR)$(LIBDIR)/$(LINKNAME)" "$(DESTDIR)$(LIBDIR)/libstardust.a" \
	  "$(DESTDIR)$(LIBDIR)/pkgconfig/stardust.pc" "$(DESTDIR)$(INCLUDEDIR)/stardust.h" "$(DESTDIR)$(INCLUDEDIR)/stardust.hpp"
	$(LDCONFIG)

# Archives for every platform, packages, checksums and bills of materials, into dist/.
release:
	tools/release.sh

clean:
	rm -rf $(BIN) build dist .lint-cache
