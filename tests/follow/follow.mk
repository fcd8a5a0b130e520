# The longer tests of followers.
.PHONY: sim-followers soak-followers bench-followers

sim-followers: $(BUILD)/tests/sim/sim $(BUILD)/tests/cluster/test_followers \
    $(BUILD)/tests/cluster/test_directory
	$(BUILD)/tests/cluster/test_followers
	MARMOT_TEST='followers_*' MARMOT_SEEDS=1-$(SEEDS) $(BUILD)/tests/cluster/test_directory
	$(BUILD)/tests/sim/sim 1-$(SEEDS) --quiet --followers

$(BUILD)/follow/libtap.so: $(call obj,tests/follow/tap.c)
	$(call step,LD)
	$(CC) $(LDFLAGS) -shared -o $@ $^ -ldl

soak-followers: all $(BUILD)/follow/libtap.so
	/usr/bin/python3 tests/follow/soak.py $(or $(MINUTES),30)

$(BUILD)/follow/crowd: $(call obj,tests/follow/crowd.c) $(call archives,node)
	$(call step,LD)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

# scripts/build-release does not optimize, so its programs cannot be compared.
# The recipe avoids $(MAKE), which `make -n` would run before the tree exists.
$(BUILD)/follow/1.3.0/marmot: | $(BUILD)/raft/libraft.a
	mkdir -p $(@D)/tree/build
	git archive 769583fb | tar -x -C $(@D)/tree
	cp -a $(BUILD)/raft $(@D)/tree/build
	make -s -C $(@D)/tree BUILD=build SYMBOLS= build/libmarmot.so \
	    build/libmarmot-preload.so build/marmot
	mv $(@D)/tree/build/libmarmot*.so $(@D)/tree/build/marmot $(@D)
	rm -r $(@D)/tree

bench-followers: all $(BUILD)/follow/crowd $(BUILD)/follow/1.3.0/marmot
	/usr/bin/python3 tests/follow/bench.py $(ROWS)

$(BUILD)/fuzz/fuzz_follower_message: follow/message.c follow/record.c \
    vfs/shared/directory_rules.c
$(BUILD)/fuzz/fuzz_follower_token: follow/token_text.c
$(BUILD)/fuzz/fuzz_follower_marker: node/follow/marker.c vfs/shared/marker.c vfs/file/folder_names.c
