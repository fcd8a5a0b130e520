release-check:
	scripts/release-check $(SUITES)

.PHONY: release-check
