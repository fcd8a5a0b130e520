# Compares a cluster with plain SQLite on SEEDS random lists of calls.
differential: all
	MARMOT_BUILD=$(BUILD) python3 tests/differential/run.py --seeds $(SEEDS)

differential-files: all
	MARMOT_BUILD=$(BUILD) python3 tests/differential/run.py --files --seeds $(SEEDS)

# The same with the libraries under sanitizers, which write their reports to files.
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

.PHONY: differential differential-asan differential-files
