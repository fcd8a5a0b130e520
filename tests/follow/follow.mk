# The longer tests of followers.
.PHONY: sim-followers soak-followers bench-followers

sim-followers: $(BUILD)/tests/sim/sim $(BUILD)/tests/cluster/test_followers
	$(BUILD)/tests/cluster/test_followers
	$(BUILD)/tests/sim/sim 1-$(SEEDS) --quiet --followers

$(BUILD)/follow/libtap.so: $(call obj,tests/follow/tap.c)
	$(call step,LD)
	$(CC) $(LDFLAGS) -shared -o $@ $^ -ldl

soak-followers: all $(BUILD)/follow/libtap.so
	/usr/bin/python3 tests/follow/soak.py $(or $(MINUTES),30)

$(BUILD)/follow/crowd: $(call obj,tests/follow/crowd.c) $(call archives,node)
	$(call step,LD)
	$(CC) $(LDFLAGS) -o $@ $^ $(LIBS)

bench-followers: all $(BUILD)/follow/crowd
	/usr/bin/python3 tests/follow/bench.py $(ROWS)

$(BUILD)/fuzz/fuzz_follower_message: follow/message.c follow/record.c \
    vfs/shared/directory_rules.c
$(BUILD)/fuzz/fuzz_follower_token: follow/token_text.c
$(BUILD)/fuzz/fuzz_follower_marker: node/follow/marker.c vfs/shared/marker.c
