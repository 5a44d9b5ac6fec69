# Building and installing the program and the C library. The Makefile includes this.

.PHONY: library shared program install install-program install-library uninstall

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
SONAME   := libstardust.2.dylib
LINKNAME := libstardust.dylib
LINK     := -w -extldflags=-Wl,-install_name,@rpath/$(SONAME)
else
SONAME   := libstardust.so.2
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
