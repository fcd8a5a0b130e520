# The tests of the portable release. They need root and an amd64 host.

UNPACKED := build/portable/unpacked

dist-unpacked: tarball
	rm -rf $(UNPACKED)
	mkdir $(UNPACKED)
	tar -xzf build/dist/marmot-*-linux-$(ARCH).tar.gz -C $(UNPACKED) --strip-components=1

dist-test: dist
	scripts/install-deps dist-test
	tests/dist/prepare $(DIST_CACHE)/test $(ZIG)/zig
	dist/image-root $(ARCH) $(SYSROOT)
	tests/dist/run $(DIST_CACHE)/test $(ONLY)

# The suite expects one directory. Its tests with failpoints use their own build.
dist-e2e: dist-unpacked all failpoint-build
	ln $(UNPACKED)/bin/* $(UNPACKED)/lib
	ln -sr build/failpoints build/sqlite $(UNPACKED)/lib
	MARMOT_BUILD=$(UNPACKED)/lib \
	    /usr/bin/python3 tests/e2e/run.py $(ONLY)

dist-speed: dist-unpacked all
	PYTHONPATH=tests/lib /usr/bin/python3 tests/dist/speed.py $(BUILD) $(UNPACKED)/bin

.PHONY: dist-speed dist-unpacked dist-test dist-e2e
