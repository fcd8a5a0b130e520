# Databases and transactions that are too large for CI. GB is the size of the
# database, and LARGE has more arguments of tests/large/run.py.
large: all
	MARMOT_BUILD=$(BUILD) PYTHONPATH=tests/lib /usr/bin/python3 tests/large/run.py \
	    $(if $(GB),--gb $(GB)) $(LARGE)

.PHONY: large
