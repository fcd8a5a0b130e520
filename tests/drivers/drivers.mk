# One scenario with every driver of DRIVERS.md (`scripts/install-deps
# drivers`). DRIVERS selects some by a part of their name.
MARMOT_DRIVERS_DIR ?= $(BUILD)/drivers

drivers: all
	tests/drivers/install $(MARMOT_DRIVERS_DIR)
	MARMOT_BUILD=$(BUILD) PYTHONPATH=tests/lib /usr/bin/python3 tests/drivers/run.py \
	    $(MARMOT_DRIVERS_DIR) $(DRIVERS)
	MARMOT_BUILD=$(BUILD) PYTHONPATH=tests/lib /usr/bin/python3 tests/drivers/batching.py \
	    $(MARMOT_DRIVERS_DIR)
	MARMOT_BUILD=$(BUILD) PYTHONPATH=tests/lib /usr/bin/python3 tests/drivers/recipes.py \
	    $(MARMOT_DRIVERS_DIR)

# The same drivers and some frameworks, through crashes and outages.
driver-faults: all
	tests/drivers/install $(MARMOT_DRIVERS_DIR)
	MARMOT_BUILD=$(BUILD) PYTHONPATH=tests/lib /usr/bin/python3 tests/drivers/faults.py \
	    $(MARMOT_DRIVERS_DIR) $(DRIVERS)

# The commits per round trip of several drivers, beside those of a shared SQLite.
bench-round-trips: all
	tests/drivers/install $(MARMOT_DRIVERS_DIR) python java go rust
	MARMOT_BUILD=$(BUILD) PYTHONPATH=tests/lib /usr/bin/python3 tests/drivers/round_trips.py \
	    $(MARMOT_DRIVERS_DIR) $(DRIVERS)

# All programs of EXTENSION.md. scripts/test -all omits those in Go and Rust.
examples: all
	scripts/install-deps && scripts/install-deps drivers
	MARMOT_BUILD=$(BUILD) scripts/run-tests e2e test_examples

.PHONY: drivers driver-faults bench-round-trips examples
