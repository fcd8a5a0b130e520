# The portable release and the container image. The Makefile includes this file.

HOST_ARCH  := $(subst x86_64,amd64,$(subst aarch64,arm64,$(shell uname -m)))
ARCH       ?= $(HOST_ARCH)
DIST_CACHE ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/marmot
# A Docker client may have no daemon.
ENGINE     ?= $(shell { ! command -v podman && docker info; } >/dev/null 2>&1 && echo docker || echo podman)
IMAGE      ?= marmot

CPU      := $(subst amd64,x86_64,$(subst arm64,aarch64,$(ARCH)))
PORTABLE := build/portable/$(ARCH)
# A change to the pinned versions or to their recipe starts a new sysroot.
SYSROOT  := $(DIST_CACHE)/sysroot-$(ARCH)-$(firstword \
            $(shell cat dist/dependencies.txt dist/sysroot | cksum))
ZIG_VERSION := 0.17.1
ZIG      := $(DIST_CACHE)/zig-$(ZIG_VERSION)/ziglang

dist:
	$(MAKE) packages ARCH=amd64
	$(MAKE) packages ARCH=arm64

tarball: portable-static portable-musl
	$(call announce,PACK,build/dist: the tarball for $(ARCH))
	dist/package $(ARCH) $(SYSROOT) $(ZIG)

image-root: tarball
	$(call announce,PACK,$(PORTABLE)/image)
	dist/image-root $(ARCH) $(SYSROOT)

# Podman keeps a health check only with Docker's media types.
image: image-root
	@command -v $(ENGINE) >/dev/null || scripts/install-deps image
	BUILDAH_FORMAT=docker $(ENGINE) build --platform linux/$(ARCH) -t $(IMAGE) \
	    -f container/Containerfile $(PORTABLE)/image

dist-tools:
	@scripts/install-deps dist

$(SYSROOT)/versions: | dist-tools
	$(call announce,GET,$(SYSROOT))
	dist/sysroot $(ARCH) $(SYSROOT)

$(ZIG)/zig: | dist-tools
	$(call announce,GET,$@)
	python3 -m pip install --quiet --disable-pip-version-check \
	    --root-user-action ignore --target $(dir $(ZIG)) ziglang==$(ZIG_VERSION)

# Objects do not record the system headers that they were compiled with.
$(PORTABLE)/$(notdir $(SYSROOT)): $(SYSROOT)/versions $(ZIG)/zig
	rm -rf $(@D)
	mkdir -p $(@D)
	touch $@

DIST_OPT   := -O2
IN_SYSROOT := OPT=$(DIST_OPT) SYMBOLS=-g0 PKG_CONFIG='env PKG_CONFIG_PATH= \
    PKG_CONFIG_SYSROOT_DIR=$(SYSROOT) \
    PKG_CONFIG_LIBDIR=$(SYSROOT)/usr/lib/$(CPU)-linux-gnu/pkgconfig pkg-config --static'

# Zig provides the headers and symbol versions of each libc. The libraries also
# define glibc's names, such as open64, for which musl has no prototypes, and
# musl gives ioctl() and struct msghdr other integer types.
TARGET_glibc := $(CPU)-linux-gnu.2.28
TARGET_musl  := $(CPU)-linux-musl
WARN_musl    := -Wno-missing-prototypes -Wno-conversion -Wno-sign-compare
# The static programs contain these objects.
ALSO_glibc   := $(BUILTIN:%.c=$(PORTABLE)/glibc/ext/%.o)
portable-glibc portable-musl: portable-%: $(SYSROOT)/versions $(ZIG)/zig \
    $(PORTABLE)/$(notdir $(SYSROOT))
	$(MAKE) $(IN_SYSROOT) BUILD=$(PORTABLE)/$* CC='$(ZIG)/zig cc -target $(TARGET_$*)' \
	    PKG_FLAGS='-idirafter $(SYSROOT)/usr/include $(WARN_$*)' \
	    LDFLAGS='-s -Wl,--undefined-version' libraries $(ALSO_$*)

# A quick check, without the release's tools, that the libraries use no function,
# type or constant that musl lacks.
check-musl:
	@$(CC) -fsyntax-only -std=gnu23 -nostdinc -isystem /usr/include/$(CPU)-linux-musl \
	    -isystem "$$($(CC) -print-file-name=include)" \
	    -D_GNU_SOURCE -DXXH_STATIC_LINKING_ONLY -DMARMOT_EXTENSION -I. \
	    -idirafter /usr/include -idirafter /usr/include/$(CPU)-linux-gnu $(SHIM) $(GUEST)

portable-static: portable-glibc
	$(MAKE) $(IN_SYSROOT) BUILD=$(PORTABLE)/static PKG_FLAGS= \
	    CC='clang-22 --target=$(CPU)-linux-gnu --sysroot=$(SYSROOT)' \
	    $(addprefix $(PORTABLE)/bin/,marmot marmot-nats marmot-run)

# ---- the static programs, which portable-static builds ---------------------
STATIC   := -static-pie -fuse-ld=lld-22 -s -Wl,--gc-sections
ANY_HOST := -Wl,--wrap=X509_get_default_cert_file,--wrap=X509_get_default_cert_dir

# A static program cannot look up libc's clock.
$(PORTABLE)/builtin.o: $(patsubst %.c,$(PORTABLE)/glibc/ext/%.o,$(filter-out \
    base/real_clock.c,$(BUILTIN))) $(PORTABLE)/glibc/version.o
	$(call step,LD)
	ld.lld-22 -r -o $@.whole $^
	llvm-objcopy-22 $(ENTRY_POINTS) $@.whole $@

$(PORTABLE)/bin/marmot: $(filter-out %/cli/library_load.o,$(NODE_OBJECTS)) \
    $(call obj,dist/builtin_library.c dist/any_host.c) $(PORTABLE)/builtin.o
	$(call step,LD)
	$(CC) $(LDFLAGS) $(STATIC) $(ANY_HOST) -o $@ $^ $(LIBS)

$(PORTABLE)/bin/marmot-nats: $(NATS_OBJECTS) $(call obj,dist/any_host.c)
	$(call step,LD)
	$(CC) $(LDFLAGS) $(STATIC) $(ANY_HOST) -o $@ $^ -lnats_static -lprotobuf-c -lsodium \
	    $(shell $(PKG_CONFIG) --libs openssl)

$(PORTABLE)/bin/marmot-run: $(call obj,dist/launcher.c cli/library.c dist/builtin_library.c) \
    $(PORTABLE)/builtin.o $(patsubst %,$(BUILD)/%.a,hosting $(USES_hosting))
	$(call step,LD)
	$(CC) $(LDFLAGS) $(STATIC) -o $@ $^ $(shell $(PKG_CONFIG) --libs sqlite3 libcrypto)

.PHONY: check-musl dist dist-tools tarball image image-root portable-static portable-glibc portable-musl
