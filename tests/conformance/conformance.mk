# SQLite's own tests on replicated databases. FILES selects some, by name or pattern.
CONFORMANCE := $(BUILD)/conformance

conformance: all $(CONFORMANCE)/threadtest3 $(CONFORMANCE)/always_wal.so \
		$(CONFORMANCE)/large_pages.so
	set -f; MARMOT_BUILD=$(BUILD) /usr/bin/python3 tests/conformance/run.py $(FILES)

# The script builds threadtest3 last.
$(CONFORMANCE)/threadtest3: tests/conformance/build-programs
	$(call step,BUILD)
	$< $(@D)

$(CONFORMANCE)/%.so: tests/conformance/%.c
	$(call step,CC)
	$(CC) $(CFLAGS) -shared -o $@ $<

.PHONY: conformance
