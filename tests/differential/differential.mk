# Compares a cluster with plain SQLite on SEEDS random lists of calls.
differential: all
	MARMOT_BUILD=$(BUILD) python3 tests/differential/run.py --seeds $(SEEDS)

.PHONY: differential
