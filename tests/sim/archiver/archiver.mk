# Random runs of the archiver, on the hosts of tests/sim/scale/ with two shards.
ARCHIVER_SOURCES := $(wildcard tests/sim/archiver/*.c) tests/sim/cluster/test_archiver.c \
    $(filter-out tests/sim/cluster/%,$(SCALE_SOURCES))

$(BUILD)/tests/cluster/test_archiver: $(ARCHIVER_SOURCES:%.c=$(TESTS)/obj/%.o) $(call archives,node)
	$(call step,LD)
	$(CC) $(LDFLAGS) $(CLUSTER_WRAP) -o $@ $^ $(LIBS) -lcmocka

.PHONY: sim-archiver
sim-archiver: $(BUILD)/tests/cluster/test_archiver
	MARMOT_SEEDS=1-$(SEEDS) $<
