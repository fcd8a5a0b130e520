# Compares a cluster with plain SQLite on SEEDS random lists of calls.
differential: all
	MARMOT_BUILD=$(BUILD) python3 tests/differential/run.py --seeds $(SEEDS)

differential-files: all
	MARMOT_BUILD=$(BUILD) python3 tests/differential/run.py --files --seeds $(SEEDS)

# The target `differential` with only the methods that load the extension.
differential-extension: all
	for method in vfs plain-paths; do MARMOT_BUILD=$(BUILD) \
	    python3 tests/differential/run.py --method $$method --seeds $(SEEDS) || exit; done

# Compares apsw's own tests on plain files and through the extension. TEST selects some.
differential-apsw: all
	scripts/get/python-modules
	MARMOT_BUILD=$(BUILD) /usr/bin/python3 tests/suites/apsw_suite.py $(TEST)

# Compares the readers of a copy with those of a plain file, in every scenario.
differential-readers: all
	scripts/get/python-modules
	MARMOT_BUILD=$(BUILD) /usr/bin/python3 tests/differential/readers.py --all

# Datasette reads a replica through MINUTES (60) of commits, restarts and kills.
datasette: all
	MARMOT_BUILD=$(BUILD) MARMOT_DATASETTE_SECONDS=$$((60 * $(or $(MINUTES),60))) \
	    scripts/run-tests e2e --long long_datasette

# The target `differential` with the libraries under sanitizers, which write their reports to files.
SANITIZED := build/asan-libraries
differential-asan: all
	$(MAKE) BUILD=$(SANITIZED) OPT="$(QUICK)" SANITIZE="-fsanitize=address,undefined" libraries
	cp $(BUILD)/marmot $(SANITIZED)/
	ln -sf "$$($(CC) -print-file-name=libasan.so)" $(SANITIZED)/
	rm -f $(SANITIZED)/report.*
	MARMOT_BUILD=$(BUILD) MARMOT_SANITIZED=$(SANITIZED) \
	    python3 tests/differential/run.py --seeds $(SEEDS); \
	status=$$?; ! cat $(SANITIZED)/report.* 2>/dev/null && exit $$status

# AddressSanitizer calls our dlsym before instrumented code can run.
ifdef SANITIZE
$(call ext,shim/lookup.c shim/preload/preload.c): override CFLAGS += -fno-sanitize=address
endif

.PHONY: datasette differential differential-apsw differential-asan differential-extension \
    differential-files differential-readers
