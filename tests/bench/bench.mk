# Application workloads (`scripts/install-deps bench`). APPLICATIONS has the
# arguments of tests/bench/applications/run.py.
$(BUILD)/bench/relay: $(call obj,$(addprefix tests/bench/,applications/relay.c delay.c bytes_io.c)) $(BUILD)/base.a
	$(call step,LD)
	$(CC) $(LDFLAGS) -o $@ $^

$(BUILD)/bench/go/client $(BUILD)/bench/go/mattn &: $(wildcard tests/bench/applications/*.go) \
                                                    tests/drivers/programs/go/go.mod
	$(call step,GO)
	cp $^ $(@D)
	CGO_ENABLED=0 "$$(scripts/get/go)" build -C $(@D) -mod=mod -buildvcs=false -o client
	CGO_ENABLED=1 "$$(scripts/get/go)" build -C $(@D) -mod=mod -buildvcs=false -o mattn -tags mattn

$(BUILD)/bench/wheels:
	$(call step,GET)
	/usr/bin/python3 -m pip install --quiet --root-user-action ignore --target $@ apsw==3.55.0.0

bench-applications: all $(addprefix $(BUILD)/bench/,relay go/client wheels)
	MARMOT_BUILD=$(BUILD) PYTHONPATH=tests/lib /usr/bin/python3 \
	    tests/bench/applications/run.py $(APPLICATIONS)

$(BUILD)/bench/client: $(call obj,tests/bench/applications/client.c)
	$(call step,LD)
	$(CC) $(LDFLAGS) -o $@ $^ -lsqlite3

$(BUILD)/bench/client_builtin $(BUILD)/bench/client_static: $(call obj,tests/bench/applications/client.c)
	$(call step,LD)
	$(CC) $(if $(filter %_static,$@),-static) -o $@ $^ -l:libsqlite3.a -lm

# WAYS has the arguments of tests/bench/applications/ways.py.
bench-ways: all $(addprefix $(BUILD)/bench/,client client_builtin client_static)
	MARMOT_BUILD=$(BUILD) PYTHONPATH=tests/lib /usr/bin/python3 tests/bench/applications/ways.py $(WAYS)

$(BUILD)/bench/other_files_dynamic $(BUILD)/bench/other_files_static: $(call obj,tests/bench/applications/other_files.c)
	$(call step,LD)
	$(CC) $(if $(filter %_static,$@),-static) -o $@ $^

# SUPERVISOR has the arguments of tests/bench/applications/supervisor.py.
bench-supervisor: all $(addprefix $(BUILD)/bench/,client go/client other_files_dynamic other_files_static)
	MARMOT_BUILD=$(BUILD) PYTHONPATH=tests/lib /usr/bin/python3 \
	    tests/bench/applications/supervisor.py $(SUPERVISOR)

$(BUILD)/bench/django:
	$(call step,GET)
	/usr/bin/python3 -m pip install --quiet --root-user-action ignore --target $@ django==5.1.4

# BEGIN has the arguments of tests/bench/applications/begin.py.
bench-begin: all $(BUILD)/bench/django
	MARMOT_BUILD=$(BUILD) PYTHONPATH=tests/lib /usr/bin/python3 \
	    tests/bench/applications/begin.py $(BEGIN)

bench-extension: all
	MARMOT_BUILD=$(BUILD) PYTHONPATH=tests/lib /usr/bin/python3 \
	    tests/bench/applications/extension.py

# The earlier build gets the usual optimization, unlike those of scripts/build-release.
BEFORE ?= 769583fb
$(BUILD)/bench/before-$(BEFORE)/build/marmot:
	$(call step,BUILD)
	git archive $(BEFORE) | tar -x -C $(@D)/..
	[ ! -e $(BUILD)/raft/libraft.a ] || cp -a $(BUILD)/raft $(@D)
	MAKEFLAGS= make -s -j"$$(nproc)" -C $(@D)/.. BUILD=build \
	    build/libmarmot.so build/libmarmot-preload.so build/marmot

# TARGETS has the arguments of tests/bench/applications/targets.py.
bench-targets: all $(addprefix $(BUILD)/bench/,marmot-bench relay before-$(BEFORE)/build/marmot)
	MARMOT_BUILD=$(BUILD) PYTHONPATH=tests/lib /usr/bin/python3 \
	    tests/bench/applications/targets.py $(BUILD)/bench/before-$(BEFORE)/build $(TARGETS)

bench-rest:
	$(MAKE) hosts HOSTS='-route test_pauses.Pauses.test_pauses'

.PHONY: bench-applications bench-supervisor bench-begin bench-extension bench-targets bench-rest bench-ways
