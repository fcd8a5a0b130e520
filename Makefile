# Marmot: build, tests, checks. `make help` lists the targets.

# C-Raft 0.22.1: other releases of its event core differ in who frees what. Where
# the system has none, Debian 13's is linked statically.
ifeq ($(shell pkg-config --modversion raft 2>/dev/null),0.22.1)
RAFT_FLAGS := $(shell pkg-config --cflags raft)
RAFT_LIBS  := $(shell pkg-config --libs raft)
else
RAFT_DEV   := build/raft
RAFT_FLAGS := -isystem $(RAFT_DEV)/usr/include
RAFT_LIBS  := $(RAFT_DEV)/libraft.a
endif

# libnats 3.4 (Debian 12) cannot use TLS with a server that also allows plain
# connections, so Debian 13's is linked statically there as well.
NATS_LIBS := $(shell pkg-config --silence-errors --libs libnats)
ifneq ($(and $(RAFT_DEV),$(shell pkg-config --exists 'libnats < 3.10' && echo old)),)
NATS_DEV  := build/nats
NATS_LIBS := $(NATS_DEV)/libnats.a -lprotobuf-c -lsodium -lssl -lcrypto -lpthread
endif

BUILD   ?= build
CC      ?= gcc
PREFIX  ?= /usr/local
LIBDIR  ?= $(PREFIX)/lib
MANDIR  ?= $(PREFIX)/share/man
# msgpack-c has two names, one on each side of its version 6.
PKGS    := sqlite3 libuv $(firstword $(foreach name,msgpack msgpack-c,$(shell \
           pkg-config --exists $(name) && echo $(name))) msgpack) libxxhash liblz4 \
           libmicrohttpd jansson libcurl

WARN    := -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes \
           -Wmissing-prototypes -Wpointer-arith -Wvla -Wformat=2
OPT     ?= -O2
SYMBOLS ?= -g
# As Debian builds. Sanitizers look for the same, and better.
HARDEN  := $(if $(SANITIZE),,-fstack-protector-strong \
           $(if $(findstring FORTIFY,$(CPPFLAGS) $(CFLAGS)),,-D_FORTIFY_SOURCE=2))
# What any reader of the sources has to know.
FIND    := -D_GNU_SOURCE -DXXH_INLINE_ALL -I. $(RAFT_FLAGS) \
           $(shell pkg-config --cflags $(PKGS))
# What a packager gives stands behind ours and so counts more.
override CFLAGS  := -std=gnu11 -pipe $(SYMBOLS) $(OPT) $(WARN) $(HARDEN) -fvisibility=hidden \
           -fPIC $(FIND) -MMD -MP $(SANITIZE) $(FAILPOINTS) \
           $(CPPFLAGS) $(CFLAGS)
override LDFLAGS := $(if $(SANITIZE),,-Wl,-z,relro,-z,now) $(SANITIZE) $(LDFLAGS)
LIBS    := -Wl,--as-needed $(RAFT_LIBS) $(shell pkg-config --libs sqlite3 libuv liblz4 \
           libmicrohttpd jansson libcurl openssl) -lresolv -lpthread -ldl

# vfs/ holds two link lists that share the WAL format and the slot: guests (in other
# people's processes; need only libc) and the node's part.
VFS_SHARED := $(wildcard vfs/wal_format.c vfs/slot_word.c vfs/path.c vfs/rights.c vfs/managed.c \
              vfs/wal_index.c vfs/sqlite_code.c)
VFS_GUEST  := $(wildcard vfs/guest_*.c)
VFS_NODE   := $(filter-out $(VFS_SHARED) $(VFS_GUEST),$(wildcard vfs/*.c))

BASE      := $(wildcard base/*.c)
ROWS      := $(wildcard rows/*.c)
# What sends lines on. libnats stays out of the node: that is a program alone.
SINKS      := sinks/feed.c sinks/url.c sinks/subject.c
SINKS_NATS := $(filter-out $(SINKS),$(wildcard sinks/*.c))
WIRE      := $(wildcard wire/*.c)
CONSENSUS := $(wildcard consensus/*.c consensus/*/*.c)
PANE      := $(wildcard pane/*.c)
CLI       := $(wildcard cli/*.c)
REPLICATION := $(wildcard replication/*.c)
NODE      := $(filter-out node/main.c,$(wildcard node/*.c node/*/*.c))
SHIM      := $(wildcard shim/*.c)
GUEST     := base/buf.c base/err.c base/failpoint.c wire/session.c $(VFS_SHARED) $(VFS_GUEST)

# The objects of sources in $(2): obj, or ext for guests, which reach SQLite
# through the program's own copy (sqlite3ext.h). A build with failpoints takes
# those without one from the build in $(SHARED).
SHARED  ?= $(BUILD)
POINTED := $(shell grep -ls FAILPOINT */*.c */*/*.c)
objects = $(foreach source,$(1),$(if $(filter \
          $(source),$(POINTED)),$(BUILD),$(SHARED))/$(2)/$(source:.c=.o))
obj = $(call objects,$(1),obj)
ext = $(call objects,$(1),ext)

# marmot-nats is built where libnats-dev is installed.
NATS := $(if $(shell pkg-config --exists libnats && echo y),$(BUILD)/marmot-nats)
PRODUCTS := $(BUILD)/marmot $(BUILD)/libmarmot.so $(BUILD)/libmarmot-preload.so \
            $(NATS)

all: $(PRODUCTS)

# Beside its shared library, which -lraft would take.
$(RAFT_DEV)/libraft.a:
	scripts/get-library libraft-dev $(RAFT_DEV)
	cp $(RAFT_DEV)/usr/lib/*/libraft.a $@

ifdef NATS_DEV
# The C23 names of these two functions need glibc 2.38.
$(NATS_DEV)/libnats.a:
	scripts/get-library libnats-dev $(NATS_DEV)
	objcopy --redefine-sym __isoc23_strtol=strtol --redefine-sym \
	    __isoc23_sscanf=__isoc99_sscanf $(NATS_DEV)/usr/lib/*/libnats_static.a $@

$(call obj,$(SINKS_NATS)): $(NATS_DEV)/libnats.a
$(call obj,$(SINKS_NATS)): override CFLAGS += -isystem $(NATS_DEV)/usr/include
endif

$(BUILD)/obj/%.o: %.c | $(filter %.a,$(RAFT_LIBS))
	@mkdir -p $(@D)
	$(CC) $(CFLAGS) $(PRECOMPILED) -c -o $@ $<

$(BUILD)/ext/%.o: %.c
	@mkdir -p $(@D)
	$(CC) $(CFLAGS) -DMARMOT_EXTENSION -c -o $@ $<

# Where `make install` puts the libraries.
$(BUILD)/obj/cli/library.o: override CFLAGS += -DLIBDIR='"$(LIBDIR)"'

# The dashboard, as an array of bytes.
$(BUILD)/obj/pane/page_html.c: pane/page.html scripts/embed
	@mkdir -p $(@D)
	scripts/embed $< page_html '"pane/page.h"' >$@

$(BUILD)/obj/pane/page_html.o: $(BUILD)/obj/pane/page_html.c
	$(CC) $(CFLAGS) -c -o $@ $<

# One archive a layer; a test links only the layers below its folder.
$(BUILD)/base.a: $(call obj,$(BASE))
$(BUILD)/rows.a: $(call obj,$(ROWS))
$(BUILD)/sinks.a: $(call obj,$(SINKS))
$(BUILD)/wire.a: $(call obj,$(WIRE))
$(BUILD)/vfs.a: $(call obj,$(VFS_SHARED) $(VFS_GUEST) $(VFS_NODE))
$(BUILD)/consensus.a: $(call obj,$(CONSENSUS))
$(BUILD)/replication.a: $(call obj,$(REPLICATION))
$(BUILD)/node.a: $(call obj,$(NODE))
$(BUILD)/pane.a: $(call obj,$(PANE)) $(BUILD)/obj/pane/page_html.o
$(BUILD)/cli.a: $(call obj,$(CLI))
$(BUILD)/%.a:
	@mkdir -p $(@D)
	rm -f $@
	ar rcs $@ $^

# The node never links the guest's objects.
NODE_OBJECTS = $(call obj,node/main.c $(NODE) $(REPLICATION) $(PANE) $(CLI) \
               $(CONSENSUS) $(ROWS) sinks/feed.c sinks/url.c \
               $(VFS_SHARED) $(VFS_NODE) $(WIRE) $(BASE)) \
               $(BUILD)/obj/pane/page_html.o

$(BUILD)/marmot: $(NODE_OBJECTS)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

$(BUILD)/marmot-nats: $(call obj,$(SINKS_NATS) $(SINKS) rows/line.c base/buf.c)
	$(CC) $(LDFLAGS) -o $@ $^ $(NATS_LIBS)

$(BUILD)/libmarmot.so: $(call ext,$(GUEST)) vfs/libmarmot.map
	$(CC) $(LDFLAGS) -shared -Wl,--version-script=vfs/libmarmot.map \
	    -Wl,--no-undefined -Wl,-z,nodelete -o $@ $(filter %.o,$^) -lpthread

$(BUILD)/libmarmot-preload.so: $(call ext,$(SHIM) $(GUEST)) shim/preload.map
	$(CC) $(LDFLAGS) -shared -Wl,--version-script=shim/preload.map \
	    -Wl,--no-undefined -o $@ $(filter %.o,$^) -ldl -lpthread

# ---- tests ---------------------------------------------------------------
UNIT := $(patsubst tests/unit/%.c,$(BUILD)/tests/%,$(wildcard tests/unit/*/test_*.c))
CLUSTER := $(patsubst tests/%.c,$(BUILD)/tests/%,$(wildcard tests/cluster/test_*.c))
FUZZ := $(patsubst tests/fuzz/%.c,$(BUILD)/fuzz/%,$(wildcard tests/fuzz/fuzz_*.c))
GOLD := $(shell command -v ld.gold)

UP_base      := base
UP_rows      := rows base
UP_wire      := wire base
UP_vfs       := vfs wire base
UP_consensus := consensus wire base
UP_pane      := pane base
UP_sinks     := sinks rows base
UP_cli       := cli sinks rows wire base
UP_replication := replication vfs wire base
UP_node      := node replication pane cli sinks consensus rows vfs wire base
UP_cluster   := node replication pane cli sinks consensus rows vfs wire base
UP_bench     := bench base

.SECONDEXPANSION:
layer = $(firstword $(subst /, ,$(1)))
archives = $(foreach a,$(UP_$(call layer,$(1))),$(BUILD)/$(a).a)

# To optimize a unit test takes longer than to run it.
$(BUILD)/obj/tests/unit/%.o: private override CFLAGS += -Og -DXXH_NO_INLINE_HINTS=1

$(BUILD)/system.h.gch: tests/system.h
	@mkdir -p $(@D)
	cp $< $(@:.gch=)
	$(CC) $(CFLAGS) -x c-header -o $@ $(@:.gch=)

WITH_HEADERS := $(patsubst %.c,$(BUILD)/obj/%.o,$(wildcard tests/unit/*/*.c \
                tests/cluster/*.c) $(if $(SANITIZE),$(wildcard */*.c node/*/*.c consensus/*/*.c)))
$(WITH_HEADERS): $(BUILD)/system.h.gch
$(WITH_HEADERS): PRECOMPILED = -include $(BUILD)/system.h

# Sanitizers look into what is tested: the tests' own objects are those of TESTS.
TESTS ?= $(BUILD)

# Hundreds of programs: gold links them in half the time.
$(UNIT) $(CLUSTER): override LDFLAGS += $(if $(GOLD),-fuse-ld=gold)

$(BUILD)/tests/%: $(TESTS)/obj/tests/unit/%.o $$(call archives,$$*)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS) -lcmocka

# The simulation stands in, at the link, for libuv's calls, the store, the
# transport and the files: its objects come before the archives.
# Its switch_ files hold code of the product.
CLUSTER_WORLD := $(patsubst %.c,$(TESTS)/obj/%.o,$(filter-out \
    $(addprefix tests/cluster/,test_% switch_% sim.c),$(wildcard tests/cluster/*.c))) \
    $(call obj,$(wildcard tests/cluster/switch_*.c))
CLUSTER_WRAP := -Wl,--wrap=uuid_random,--wrap=core_receive,--wrap=slot_session_lives,--wrap=clock_gettime,--wrap=database_become,--wrap=node_fatal,--wrap=slot_page_close,--wrap=fopen,--wrap=unlink,--wrap=rename,--wrap=access,--wrap=stat,--wrap=realpath,--wrap=opendir,--wrap=readdir,--wrap=closedir

$(BUILD)/tests/cluster/%: $(TESTS)/obj/tests/cluster/%.o $(CLUSTER_WORLD) $$(call archives,cluster)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS) $(CLUSTER_WRAP) -o $@ $^ $(LIBS) -lcmocka

cluster: $(CLUSTER) $(BUILD)/tests/cluster/sim

unit: $(UNIT) $(CLUSTER)

test: all unit failpoint-build
	scripts/run-tests unit $(UNIT) $(CLUSTER)
	scripts/run-tests e2e
	scripts/run-tests faults

# The end-to-end tests that take too long for scripts/test.
long: all failpoint-build
	scripts/run-tests e2e --long

# Nodes, clients and networks that fail for MINUTES (30).
soak: all failpoint-build cluster
	$(BUILD)/tests/cluster/sim 1-1000 --quiet
	MARMOT_KILL_SECONDS=60 scripts/run-tests e2e RandomKills
	MARMOT_KILL_SECONDS=60 scripts/run-tests e2e whatever_happens
	MARMOT_AWAY_SECONDS=60 MARMOT_HOOK_CALLS=60 scripts/run-tests e2e test_nats test_publish
	scripts/soak $(MINUTES)

# Power cuts: under the files of a copy and of the log in one process, CUTS of
# them each, and 20 under whole nodes (root, nbdkit, nbdfuse).
CUTS ?= 500
POWER := $(BUILD)/tests/node/test_power_cuts $(BUILD)/tests/consensus/test_store_power
power: all $(POWER)
	for test in $(POWER); do MARMOT_POWER_CUTS=$(CUTS) timeout 600 $$test || exit 1; done
	scripts/run-tests power

# Hosts of their own on this machine, with the package of this state; HOSTS has
# what run.py takes (root, `scripts/install-deps hosts`).
hosts: all
	/usr/bin/python3 tests/hosts/run.py $(HOSTS)

# Nodes with failpoints and sanitizers, applications as they are.
asan-faults: failpoint-build
	$(MAKE) BUILD=build/asan-faults OPT=-O1 FAILPOINTS=-DMARMOT_FAILPOINTS SANITIZE="-fsanitize=address,undefined -fno-sanitize-recover=undefined" build/asan-faults/marmot
	cp build/failpoints/*.so build/asan-faults/
	MARMOT_FAILPOINTS=build/asan-faults scripts/run-tests e2e test_crash_rows test_random_kills

# A test asks for more memory than there is, on purpose.
asan: export ASAN_OPTIONS := allocator_may_return_null=1
asan: asan-build
	scripts/run-tests asan $(subst $(BUILD)/,build/asan/,$(UNIT) $(CLUSTER))

asan-build: unit
	$(MAKE) BUILD=build/asan TESTS=$(BUILD) OPT="-Og -DXXH_NO_INLINE_HINTS=1" SANITIZE="-fsanitize=address,undefined -fno-sanitize-recover=undefined" unit

tsan:
	$(MAKE) BUILD=build/tsan OPT=-O1 SANITIZE=-fsanitize=thread unit
	scripts/run-tests tsan $(subst $(BUILD)/,build/tsan/,$(UNIT) $(CLUSTER))

# Products in which a test can make a process die at a chosen point.
failpoint-build: all
	$(MAKE) BUILD=$(BUILD)/failpoints SHARED=$(BUILD) FAILPOINTS=-DMARMOT_FAILPOINTS all

# The points, and what each means.
failpoints:
	@scripts/failpoints

# The protocol, with each of its rules and without each: needs spin.
model:
	scripts/run-tests model

# A libFuzzer program a decoder, over the layers below and with sanitizers.
FUZZ_SECONDS ?= 60
$(BUILD)/fuzz/%: tests/fuzz/%.c $(BASE) $(WIRE) $(filter-out rows/columns.c,$(ROWS)) pane/access.c pane/route.c consensus/store/store_record.c
	@mkdir -p $(@D)
	clang $(filter-out -MMD -MP,$(CFLAGS)) -Wno-everything -O1 \
	    -fsanitize=fuzzer,address,undefined -o $@ $^ \
	    $(RAFT_LIBS) $(shell pkg-config --libs libuv liblz4 libcrypto)

$(BUILD)/fuzz/fuzz_folder_names: node/databases/folder_names.c

fuzz: $(FUZZ)
	scripts/run-fuzz $(FUZZ_SECONDS) $(FUZZ)

# ---- bench -----------------------------------------------------------------
BENCH_PARTS := tests/bench/dqlite_node.c tests/bench/probe.c
BENCH_MAIN  := $(filter-out $(BENCH_PARTS),$(wildcard tests/bench/*.c))
# What its unit test looks at.
BENCH_PURE  := $(addprefix tests/bench/,stats.c results.c goals.c options.c)
# dqlite is a peer to compare with, where libdqlite-dev is installed.
BENCH_DQLITE := $(if $(shell pkg-config --exists dqlite && echo y),$(BUILD)/bench/dqlite_node)
BENCH := $(BUILD)/bench/marmot-bench $(BUILD)/bench/libprobe.so $(BENCH_DQLITE)

$(BUILD)/bench.a: $(call obj,$(BENCH_PURE))

$(BUILD)/bench/marmot-bench: $(call obj,$(BENCH_MAIN)) $(BUILD)/base.a
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS) -o $@ $^ $(shell pkg-config --libs sqlite3 libcurl) \
	    $(shell pkg-config --silence-errors --libs libpq)

$(BUILD)/bench/libprobe.so: $(call obj,tests/bench/probe.c)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS) -shared -o $@ $^ -ldl

$(BUILD)/bench/dqlite_node: $(call obj,tests/bench/dqlite_node.c tests/bench/bytes_io.c)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS) -o $@ $^ $(shell pkg-config --libs dqlite)

# A short version in a few minutes; all of it in BENCH.
bench: all $(BENCH)
	scripts/bench

bench-full: all $(BENCH)
	scripts/bench -full

# ---- checks ----------------------------------------------------------------
C_FILES := $(filter-out build/% debian/%,$(wildcard */*.[ch] */*/*.[ch] tests/*/*/*.[ch]))

format:
	$$(scripts/checkers)/clang-format -i $(C_FILES)

# What scripts/tidy compiles with.
flags: | $(filter %.a,$(RAFT_LIBS))
	@echo -std=gnu11 $(FIND)

lint:
	scripts/lint
	scripts/tidy $(C_FILES)

install: all
	install -d $(DESTDIR)$(PREFIX)/bin $(DESTDIR)$(LIBDIR) \
	    $(DESTDIR)$(MANDIR)/man1 $(DESTDIR)$(MANDIR)/man5 \
	    $(DESTDIR)$(PREFIX)/share/bash-completion/completions
	install $(BUILD)/marmot $(NATS) $(DESTDIR)$(PREFIX)/bin/
	install -m 644 $(BUILD)/libmarmot.so $(BUILD)/libmarmot-preload.so \
	    $(DESTDIR)$(LIBDIR)/
	install -m 644 docs/man/marmot.1 $(DESTDIR)$(MANDIR)/man1/
	install -m 644 docs/man/marmot.conf.5 $(DESTDIR)$(MANDIR)/man5/
	install -m 644 cli/marmot.bash \
	    $(DESTDIR)$(PREFIX)/share/bash-completion/completions/marmot

uninstall:
	rm -f $(DESTDIR)$(PREFIX)/bin/marmot $(DESTDIR)$(PREFIX)/bin/marmot-nats \
	    $(DESTDIR)$(LIBDIR)/libmarmot.so \
	    $(DESTDIR)$(LIBDIR)/libmarmot-preload.so \
	    $(DESTDIR)$(MANDIR)/man1/marmot.1 \
	    $(DESTDIR)$(MANDIR)/man5/marmot.conf.5 \
	    $(DESTDIR)$(PREFIX)/share/bash-completion/completions/marmot

# Puts ../marmot_VERSION_ARCH.deb beside this folder.
deb:
	dpkg-buildpackage -b -us -uc

clean:
	rm -rf build

help:
	@echo "all        build/marmot, build/libmarmot.so, build/libmarmot-preload.so"
	@echo "test       unit, cluster and e2e tests, a short run with faults"
	@echo "long       the end-to-end tests that take too long for scripts/test"
	@echo "soak       MINUTES=30 of faults under load, and what became of the data"
	@echo "cluster    build/tests/cluster/sim: whole clusters in one process"
	@echo "power      CUTS=500 power cuts in one process, 20 on real file systems"
	@echo "hosts      three hosts with the package: cut links, lost disks, upgrades"
	@echo "asan tsan  unit and cluster tests under sanitizers"
	@echo "asan-faults  nodes that die and fail at chosen points, under sanitizers"
	@echo "failpoints where a test can make a process die; failpoint-build: for that"
	@echo "model      the protocol in spin: with its rules it holds, without one not"
	@echo "fuzz       every decoder under libFuzzer, FUZZ_SECONDS=60 each"
	@echo "bench      commits and reads against plain SQLite, as ratios;"
	@echo "bench-full all of it: half an hour on a quiet machine"
	@echo "deb        a Debian package of this state, beside the folder"
	@echo "format lint install uninstall clean"

-include $(shell find $(BUILD) -name '*.d' 2>/dev/null)
.PHONY: all unit cluster test long soak power hosts asan-build asan-faults model failpoint-build failpoints asan tsan fuzz bench bench-full format lint install uninstall deb clean help
.SECONDARY:
