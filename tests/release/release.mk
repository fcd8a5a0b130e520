release-check:
	scripts/release-check $(SUITES)

explore:
	python3 tests/release/explore.py $(or $(MINUTES),60) $(SUITES)

# Rolling upgrades under load, from version 1.3.0 or from the later commit FROM.
upgrade: export MARMOT_BEFORE = build/release-$(or $(FROM),1.3.0)
upgrade: all
	scripts/build-release $(or $(FROM),1.3.0)
	scripts/run-tests e2e test_upgrade
	scripts/run-tests e2e --long long_upgrade.Rolling

# Upgrades of a stopped cluster, from each release or from the versions in FROM.
upgrade-stopped: all
	set -e; for from in $(or $(FROM),$$(scripts/build-release -list)); do \
	    scripts/build-release $$from; \
	    export MARMOT_BEFORE=build/release-$$from; \
	    scripts/run-tests e2e --long long_upgrade.Stopped; \
	    scripts/run-tests e2e --long long_upgrade_data; \
	done

.PHONY: explore release-check upgrade upgrade-stopped
