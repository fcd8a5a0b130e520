# Compares a cluster with plain SQLite on SEEDS random lists of calls.
differential: all
	MARMOT_BUILD=$(BUILD) python3 tests/differential/run.py --seeds $(SEEDS)

differential-files: all
	MARMOT_BUILD=$(BUILD) python3 tests/differential/run.py --files --seeds $(SEEDS)

.PHONY: differential differential-files
