# The targets that build and run tests and benchmarks. The Makefile includes this file.

# ---- tests ---------------------------------------------------------------
UNIT := $(patsubst tests/unit/%.c,$(BUILD)/tests/%,$(wildcard tests/unit/*/test_*.c))
CLUSTER_SOURCES := $(wildcard tests/cluster/test_*.c tests/sim/cluster/test_*.c)
CLUSTER := $(patsubst %.c,$(BUILD)/tests/cluster/%,$(sort $(notdir $(CLUSTER_SOURCES))))
FUZZ := $(patsubst tests/fuzz/%.c,$(BUILD)/fuzz/%,$(wildcard tests/fuzz/fuzz_*.c))
GOLD := $(shell command -v ld.gold)
# These flags compile fast. With -Og, GCC 14 cannot inline what xxHash forces inline.
QUICK := -Og -DXXH_NO_INLINE_HINTS=1

.SECONDEXPANSION:

# Each module is an archive, so that a test links only the modules that it uses.
# The archives leave out main() and the functions that replace libc's and SQLite's.
UNLINKED := node/main.c $(SINKS_NATS) $(filter-out shim/syscall/syscall_db% hosting/role/candidate.c \
            hosting/forward/forwarder.c hosting/forward/relay.c hosting/forward/tcp.c \
            hosting/forward/source_address.c hosting/role/recovery.c \
            hosting/role/assessment.c hosting/role/check.c base/% vfs/%,$(SHIM) $(SUPERVISORS))
$(MODULES:%=$(BUILD)/%.a): $(BUILD)/%.a: \
    $$(call obj,$$(filter-out $(UNLINKED),$$(call sources,$$*)))
$(BUILD)/builtin.a: $(BUILD)/builtin.o
$(MODULES:%=$(BUILD)/%.a) $(BUILD)/bench.a $(BUILD)/builtin.a:
	$(call step,AR)
	rm -f $@
	ar rcs $@ $^

USES_bench := base
module = $(firstword $(subst /, ,$(1)))
archives = $(foreach m,$(patsubst cli,cli builtin,$(call module,$(1)) \
           $(USES_$(call module,$(1)))),$(BUILD)/$(m).a)

# To optimize a unit test takes longer than to run it.
$(BUILD)/obj/tests/unit/%.o: private override CFLAGS += $(QUICK)

$(BUILD)/system.h.gch: tests/system.h | $(MISSING)
	$(call step,CC)
	cp $< $(@:.gch=)
	$(CC) $(CFLAGS) -x c-header -o $@ $(@:.gch=)

WITH_HEADERS := $(patsubst %.c,$(BUILD)/obj/%.o,$(wildcard tests/unit/*/*.c \
                tests/sim/*.c) $(CLUSTER_SOURCES) \
                $(if $(SANITIZE)$(filter -O0,$(OPT)),$(call sources,$(MODULES))))
$(WITH_HEADERS): $(BUILD)/system.h.gch
$(WITH_HEADERS): PRECOMPILED = -include $(BUILD)/system.h

# Sanitizers look into what is tested: the tests' own objects are those of TESTS.
TESTS ?= $(BUILD)

$(UNIT) $(CLUSTER): $(TESTS)/obj/tests/filter.o

# Hundreds of programs: gold links them in half the time.
$(UNIT) $(CLUSTER): override LDFLAGS += $(if $(GOLD),-fuse-ld=gold)

$(BUILD)/tests/%: $(TESTS)/obj/tests/unit/%.o $$(call archives,$$*)
	$(call step,LD)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS) -lcmocka

# The simulation stands in, at the link, for libuv's calls, the store, the
# transport and the system calls: its objects come before the archives.
# Its switch_ files hold code of the product.
CLUSTER_WORLD := $(patsubst %.c,$(TESTS)/obj/%.o,$(filter-out \
    $(addprefix tests/sim/,switch_% sim.c),$(wildcard tests/sim/*.c))) \
    $(call obj,$(wildcard tests/sim/switch_*.c) hosting/role/candidate.c)
# The linker wraps each function for which an object defines __wrap_NAME.
CLUSTER_WRAP = $(patsubst __wrap_%,-Wl$(COMMA)--wrap=%,$(filter __wrap_%, \
    $(shell nm --defined-only --extern-only $(filter %.o,$^))))
COMMA := ,
# The object with the main() of the simulation $(1), such as test_locks.
main_object = $(patsubst %.c,$(TESTS)/obj/%.o,$(filter %/$(1).c,$(CLUSTER_SOURCES) tests/sim/sim.c))

SCALE := $(BUILD)/tests/cluster/test_many_databases

$(filter-out $(SCALE) %/test_directory %/test_archiver,$(CLUSTER)) $(BUILD)/tests/sim/sim: \
    $$(call main_object,$$(@F)) $(CLUSTER_WORLD) $(call archives,node)
	$(call step,LD)
	$(CC) $(LDFLAGS) $(CLUSTER_WRAP) -o $@ $^ $(LIBS) -lcmocka

# tests/sim/scale/ runs nodes with many databases on the lower half of the simulator,
# which is compiled again with enough shards and descriptors for them.
SCALE_SOURCES := $(wildcard tests/sim/scale/*.c) tests/sim/cluster/test_many_databases.c \
    $(patsubst %,tests/sim/%.c,changes check_followers check_grants clock disk exemptions \
    file_view follower_links followers fs loop members net notifications pins platter process \
    sqlite_vfs switch_history syscalls syscalls_names tell worker)

$(TESTS)/obj/scale/%.o: %.c | $(filter %.a,$(RAFT_LIBS))
	$(call step,CC)
	$(CC) $(CFLAGS) $(QUICK) -DSIM_SHARDS=64 -DDESCRIPTORS_MAX=200000 -c -o $@ $<

$(SCALE): $(SCALE_SOURCES:%.c=$(TESTS)/obj/scale/%.o) $(call archives,node)
	$(call step,LD)
	$(CC) $(LDFLAGS) $(CLUSTER_WRAP) -o $@ $^ $(LIBS) -lcmocka

sim-mutants: $(BUILD)/tests/cluster/test_mutants
	$<

# Every bounded history has two entries, while databases change their shards all
# the time. The mutant concludes a drop from a snapshot, and must be detected.
SHORT_HISTORIES := $(BUILD)/short-histories
.PHONY: sim-short-histories
sim-short-histories:
	$(MAKE) BUILD=$(SHORT_HISTORIES) CPPFLAGS="-DSHORT_HISTORIES -DSHARDS_MAX=16" \
	    $(SHORT_HISTORIES)/tests/sim/sim $(SHORT_HISTORIES)/tests/cluster/test_mutants
	MARMOT_TEST='*absence*' $(SHORT_HISTORIES)/tests/cluster/test_mutants
	$(SHORT_HISTORIES)/tests/sim/sim 1-$(SEEDS) --quiet --churn

sim-tenants: $(SCALE)
	MARMOT_DATABASES=$(or $(DATABASES),50000) $(SCALE)

cluster: $(CLUSTER) $(BUILD)/tests/sim/sim

# The share of the copy's lines that the simulation alone runs, in some directed
# programs and in SEEDS random runs. Some of the sources are in switch_ files.
SEEDS ?= 300
COVERED_DIRS := replication/copy node/copy
COVERED_SWITCHES := tests/sim/switch_forgetting.c tests/sim/switch_reports.c \
    tests/sim/switch_saved_hashes.c
COVERED := $(patsubst %.c,$(BUILD)/coverage/%.o,$(COVERED_SWITCHES) $(filter-out \
    %/before_forgetting.c %/durable_reports.c %/saved_hashes.c,$(shell find $(COVERED_DIRS) -name '*.c')))

$(BUILD)/coverage/%.o: %.c | $(filter %.a,$(RAFT_LIBS))
	$(call step,CC)
	$(CC) $(CFLAGS) $(QUICK) --coverage -c -o $@ $<

$(BUILD)/coverage/sim: $(BUILD)/obj/tests/sim/sim.o
COVERING := $(addprefix $(BUILD)/coverage/test_,clones dropped enrollment failing_file \
    files long_readers only_keeper single_copy snapshots)
$(COVERING): $$(call main_object,$$(@F))
$(BUILD)/coverage/sim $(COVERING): $(COVERED) \
    $(filter-out $(call obj,$(COVERED_SWITCHES)),$(CLUSTER_WORLD)) $(call archives,node)
	$(call step,LD)
	$(CC) $(LDFLAGS) --coverage $(CLUSTER_WRAP) -o $@ $(filter %.o,$^) \
	    $(call archives,node) $(LIBS) -lcmocka

sim-coverage: $(BUILD)/coverage/sim $(COVERING)
	find $(BUILD)/coverage -name '*.gcda' -delete
	set -e; for program in $(COVERING); do $$program; done
	$(BUILD)/coverage/sim 1-$(SEEDS) --quiet
	/usr/bin/python3 tests/sim/coverage.py $(BUILD)/coverage 85 $(COVERED_DIRS)

unit: $(UNIT) $(CLUSTER)

.PHONY: check
check:
	@scripts/test

# The end-to-end tests need these besides the products.
.PHONY: test-inputs
test-inputs:
	scripts/get/python-modules
	scripts/build-sqlite
	scripts/build-release

test long pauses: test-inputs

test: all unit failpoint-build
	scripts/run-tests unit $(UNIT) $(CLUSTER)
	scripts/run-tests e2e
	scripts/run-tests faults

# The end-to-end tests that take too long for scripts/test -all.
long: all failpoint-build
	scripts/run-tests e2e --long

# The end-to-end tests, or those that match TEST, with nodes that pause at random
# for up to PAUSE_MS.
PAUSE_MS ?= 150
pauses: all failpoint-build $(BUILD)/libpauses.so
	MARMOT_PAUSE_MS=$(PAUSE_MS) scripts/run-tests e2e $(TEST)

$(BUILD)/libpauses.so: $(call obj,tests/e2e/project/pauses.c)
	$(call step,LD)
	$(CC) $(LDFLAGS) -shared -o $@ $^ -ldl

# The recipes of the manual with real applications on three booted hosts. RECIPES
# selects some, and COUNT sets the size. The applications are installed in
# /var/cache/marmot and MARMOT_SUITES_DIR (build/suites).
recipes: all
	scripts/install-deps recipes
	MARMOT_RECIPE_COUNT=$(or $(COUNT),100) /usr/bin/python3 tests/hosts/run.py -route \
	    $(or $(addprefix test_recipe_,$(subst -,_,$(RECIPES))),test_recipe_)

# Copies that outlast many compactions: simulated, and beside 2 GB of commits.
.PHONY: long-copy
long-copy: all $(BUILD)/tests/sim/sim $(BUILD)/tests/cluster/test_long_copy
	MARMOT_SEEDS=$(SEEDS) $(BUILD)/tests/cluster/test_long_copy
	$(BUILD)/tests/sim/sim 1-$(SEEDS) --quiet --slow-copies
	$(BUILD)/tests/sim/sim 1-$(SEEDS) --quiet --slow-copies --refuse
	scripts/run-tests e2e --long long_copy.NewVoter

# A singleton under kills, pauses and partitions for MINUTES (10).
singleton: all
	MARMOT_SINGLETON_SECONDS=$$((60 * $(or $(MINUTES),10))) scripts/run-tests e2e --long long_singleton.Faults

# Writes on one node and reads on another, ROUNDS times for each kind of program.
ROUNDS ?= 10000
read-your-writes: all failpoint-build
	MARMOT_ROUNDS=$(ROUNDS) scripts/run-tests e2e --long long_read_your_writes

# Nodes, clients and networks that fail for MINUTES (30), and then `make year`.
soak: all failpoint-build cluster
	$(BUILD)/tests/sim/sim 1-1000 --quiet
	MARMOT_KILL_SECONDS=60 scripts/run-tests e2e RandomKills
	MARMOT_KILL_SECONDS=60 scripts/run-tests e2e whatever_happens
	MARMOT_AWAY_SECONDS=60 MARMOT_HOOK_CALLS=60 scripts/run-tests e2e test_nats test_publish
	scripts/soak $(MINUTES)
	$(MAKE) year

# Power cuts: under the files of a copy and of the log in one process, CUTS of
# them each, and 20 under whole nodes (root, nbdkit, nbdfuse).
CUTS ?= 500
POWER := $(BUILD)/tests/node/test_power_cuts $(BUILD)/tests/consensus/test_store_power
power: all $(POWER)
	for test in $(POWER); do MARMOT_POWER_CUTS=$(CUTS) timeout 600 $$test || exit 1; done
	scripts/run-tests power

# Follows the README and the steps for followers on a Debian without a compiler.
# Only the tests' namespaces need iproute2 and root.
.PHONY: first-steps
first-steps:
	scripts/in-debian -stock $(or $(DEBIAN),12) sh -c '! command -v cc && scripts/demo && \
	    sudo apt-get -qq install iproute2 && sudo scripts/run-tests e2e test_manual.FirstSteps'

# Tests the package on separate hosts within this machine. HOSTS has the arguments
# of run.py. The hosts run this machine's version of Debian, which needs root, or
# the version in DEBIAN (12 or 13).
ifdef DEBIAN
hosts:
	scripts/in-debian $(DEBIAN) sh -c 'scripts/install-deps hosts && \
	    sudo make -j"$$(nproc)" hosts HOSTS="$(HOSTS)"'
else
hosts: all
	scripts/install-deps hosts
	/usr/bin/python3 tests/hosts/run.py $(HOSTS)
endif

# Nodes with failpoints and sanitizers, applications as they are.
asan-faults: failpoint-build
	$(MAKE) BUILD=build/asan-faults OPT=-O1 FAILPOINTS=-DMARMOT_FAILPOINTS SANITIZE="-fsanitize=address,undefined -fno-sanitize-recover=undefined" build/asan-faults/marmot
	cp build/failpoints/*.so build/asan-faults/
	MARMOT_FAILPOINTS=build/asan-faults scripts/run-tests e2e test_crash_rows test_random_kills

# A test asks for more memory than there is, on purpose.
asan: export ASAN_OPTIONS := allocator_may_return_null=1
# test_mutants runs code with deliberate faults.
asan: asan-build
	scripts/run-tests asan $(subst $(BUILD)/,build/asan/,$(UNIT) \
	    $(filter-out %/test_mutants,$(CLUSTER)))

asan-build: unit
	$(MAKE) BUILD=build/asan TESTS=$(BUILD) OPT="$(QUICK)" SANITIZE="-fsanitize=address,undefined -fno-sanitize-recover=undefined" unit

# The cluster tests run one thread at a time, so they cannot have a data race.
TSAN_UNIT := $(subst $(BUILD)/,build/tsan/,$(UNIT))
tsan:
	$(MAKE) BUILD=build/tsan OPT=-O1 SANITIZE=-fsanitize=thread $(TSAN_UNIT)
	scripts/run-tests tsan $(TSAN_UNIT)

# Products in which a test can make a process die at a chosen point.
failpoint-build: all
	$(MAKE) BUILD=$(BUILD)/failpoints SHARED=$(BUILD) FAILPOINTS=-DMARMOT_FAILPOINTS all

# The points, and what each means.
failpoints:
	@scripts/failpoints

# The protocol, with each of its rules and without each: needs spin.
model:
	scripts/run-tests model

# Runs the search for a compiled-in SQLite on every ELF file below DIRS.
.PHONY: search-files
search-files: $(call obj,tests/search/search_files.c $(wildcard vfs/search/*.c))
	$(call announce,LD,$(BUILD)/$@)
	$(CC) $(LDFLAGS) -o $(BUILD)/$@ $^
	find $(or $(DIRS),/) -xdev -type f -size +1 -print0 | $(BUILD)/$@

# A libFuzzer program a decoder, over the layers below and with sanitizers.
FUZZ_SECONDS ?= 60
FUZZ_FLAGS = $(CFLAGS) -Wno-everything -O1 -fsanitize=fuzzer,address,undefined
FUZZED := $(patsubst %.c,$(BUILD)/fuzz/obj/%.o,pane/access.c pane/route.c \
    consensus/store/store_record.c $(filter-out base/sqlite_check.c changes/rows/columns.c, \
    $(call sources,base wire changes/rows)))

$(FUZZED): $(BUILD)/fuzz/obj/%.o: %.c | $(filter %.a,$(RAFT_LIBS))
	$(call step,CC)
	clang-22 $(FUZZ_FLAGS) -c -o $@ $<

$(FUZZ): $(BUILD)/fuzz/%: tests/fuzz/%.c $(FUZZED)
	$(call step,LD)
	clang-22 $(filter-out -MMD -MP,$(FUZZ_FLAGS)) -o $@ $^ \
	    $(RAFT_LIBS) $(shell pkg-config --libs libuv liblz4 libcrypto jansson libcurl)

$(BUILD)/fuzz/fuzz_index_record: $(wildcard archive/s3*.c) \
    $(patsubst %,archive/%.c,record index document chain plan storage directory timestamp)
$(BUILD)/fuzz/fuzz_sqlite_search: $(wildcard vfs/search/*.c)
$(BUILD)/fuzz/fuzz_s3_xml: archive/s3_xml.c
$(BUILD)/fuzz/fuzz_folder_names: vfs/file/folder_names.c

fuzz: $(FUZZ)
	scripts/run-fuzz $(FUZZ_SECONDS) $(FUZZ)

# A suite can define its targets in its own directory.
include $(wildcard tests/*/*.mk tests/sim/*/*.mk)

# ---- bench -----------------------------------------------------------------
BENCH_PARTS := tests/bench/dqlite_node.c tests/bench/probe.c
BENCH_MAIN  := $(filter-out $(BENCH_PARTS),$(wildcard tests/bench/*.c))
# What its unit test looks at.
BENCH_PURE  := $(addprefix tests/bench/,stats.c results.c summary.c options.c)
# dqlite is a peer to compare with, where libdqlite-dev is installed.
BENCH_DQLITE := $(if $(shell pkg-config --exists dqlite && echo y),$(BUILD)/bench/dqlite_node)
BENCH := $(BUILD)/bench/marmot-bench

$(BUILD)/bench.a: $(call obj,$(BENCH_PURE))

$(BENCH): $(call obj,$(BENCH_MAIN)) $(BUILD)/base.a \
    | $(BUILD)/bench/libprobe.so $(BENCH_DQLITE)
	$(call step,LD)
	$(CC) $(LDFLAGS) -o $@ $^ $(shell pkg-config --libs sqlite3 libcurl) \
	    $(shell pkg-config --silence-errors --libs libpq)

$(BUILD)/bench/libprobe.so: $(call obj,tests/bench/probe.c)
	$(call step,LD)
	$(CC) $(LDFLAGS) -shared -o $@ $^ -ldl

$(BUILD)/bench/dqlite_node: $(call obj,tests/bench/dqlite_node.c tests/bench/bytes_io.c)
	$(call step,LD)
	$(CC) $(LDFLAGS) -o $@ $^ $(shell pkg-config --libs dqlite)

# A short version in a few minutes; all of it in BENCH.
bench: all $(BENCH)
	scripts/bench

# What many databases cost, at two sizes.
TENANTS ?= 500 5000
.PHONY: bench-tenants
bench-tenants: all
	tests/bench/bench_tenants.py $(TENANTS)

.PHONY: bench-compare
bench-compare: all $(BENCH)
	scripts/bench -compare

bench-full: all $(BENCH)
	scripts/bench -full
