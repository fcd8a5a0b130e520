# The long tests and the benchmark of `marmot run -files`.
.PHONY: mirrored-files uploads stock-applications bench-files

mirrored-files: SEEDS = 200
mirrored-files: all $(BUILD)/tests/hosting/test_mirror_random $(BUILD)/tests/hosting/test_mirror_states
	MARMOT_SEEDS=1-$(SEEDS) $(BUILD)/tests/hosting/test_mirror_states
	MARMOT_SEEDS=1-$(SEEDS) $(BUILD)/tests/hosting/test_mirror_random
	MARMOT_SEEDS=1-$(SEEDS) scripts/run-tests e2e --long long_mirrored_files

uploads: FAULTS = 10
uploads:
	MARMOT_FAULTS=$(FAULTS) $(MAKE) hosts HOSTS='-route test_uploads'

stock-applications:
	$(MAKE) hosts HOSTS='-route test_stock'

bench-files: all
	PYTHONPATH=tests/lib /usr/bin/python3 tests/files/commit_cost.py
	PYTHONPATH=tests/lib /usr/bin/python3 tests/files/import_cost.py
	PYTHONPATH=tests/lib /usr/bin/python3 tests/files/switchover_cost.py
	/usr/bin/python3 tests/files/watch_cost.py $(BUILD)/marmot
	PYTHONPATH=tests/lib /usr/bin/python3 tests/files/bench.py $(FILES)
