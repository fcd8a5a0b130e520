# Random runs of the archiver, on the hosts of tests/scale/ with two shards.
ARCHIVER_SOURCES := $(wildcard tests/archiver/*.c) tests/cluster/test_archiver.c \
    $(filter-out tests/cluster/%,$(SCALE_SOURCES))

$(BUILD)/tests/cluster/test_archiver: $(ARCHIVER_SOURCES:%.c=$(TESTS)/obj/%.o) $(call archives,node)
	@mkdir -p $(@D)
	$(CC) $(LDFLAGS) $(CLUSTER_WRAP) -o $@ $^ $(LIBS) -lcmocka

.PHONY: sim-archiver
sim-archiver: $(BUILD)/tests/cluster/test_archiver
	MARMOT_SEEDS=1-$(SEEDS) $<
