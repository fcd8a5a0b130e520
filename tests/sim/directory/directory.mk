# Random runs of -db-dir, on the hosts of tests/sim/scale/ with two shards.
DIRECTORY_SOURCES := $(wildcard tests/sim/directory/*.c) tests/sim/cluster/test_directory.c \
    tests/sim/mutants_followers.c $(filter-out tests/sim/cluster/%,$(SCALE_SOURCES))

$(BUILD)/tests/cluster/test_directory: $(DIRECTORY_SOURCES:%.c=$(TESTS)/obj/%.o) $(call archives,node)
	$(call step,LD)
	$(CC) $(LDFLAGS) $(CLUSTER_WRAP) -o $@ $^ $(LIBS) -lcmocka

.PHONY: sim-directory
sim-directory: $(BUILD)/tests/cluster/test_directory
	MARMOT_SEEDS=1-$(SEEDS) $<
