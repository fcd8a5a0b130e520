# Ordinary events on three hosts, for 120 s with each seed. SEEDS is the number of
# seeds, as in the other targets, or a range such as 7-20. Needs root.
year: SEEDS = 6
year: all
	scripts/install-deps year
	scripts/run-tests year $(if $(findstring -,$(SEEDS)),,1-)$(SEEDS) 120

.PHONY: year
