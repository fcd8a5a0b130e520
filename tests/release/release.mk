release-check:
	scripts/release-check $(SUITES)

explore:
	/usr/bin/python3 tests/release/explore.py $(or $(MINUTES),60) $(SUITES)

# Rolling upgrades under load, from version 0.5.0 or from the commit FROM.
upgrade: export MARMOT_BEFORE = build/release$(FROM:%=-%)
upgrade: all
	scripts/build-sqlite 3.40.0
	scripts/build-release $(FROM)
	scripts/run-tests e2e test_upgrade
	scripts/run-tests e2e --long long_upgrade

.PHONY: explore release-check upgrade
