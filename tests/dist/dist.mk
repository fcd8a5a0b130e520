# The tests of the portable release. They need root and an amd64 host.

UNPACKED := build/portable/unpacked
NATIVE   := build/portable/native

dist-unpacked: tarball
	rm -rf $(UNPACKED)
	mkdir $(UNPACKED)
	tar -xzf build/dist/marmot-*-linux-$(ARCH).tar.gz -C $(UNPACKED) --strip-components=1

dist-test: dist
	scripts/install-deps dist-test
	tests/dist/prepare $(DIST_CACHE)/test $(ZIG)/zig
	dist/image-root $(ARCH) $(SYSROOT)
	tests/dist/run $(DIST_CACHE)/test $(ONLY)

# The suite expects one directory. A release has no failpoints, so the processes
# that need one come from build/failpoints.
dist-e2e: dist-unpacked
	scripts/install-deps
	$(MAKE) failpoint-build
	scripts/get/python-modules
	scripts/build-sqlite
	scripts/build-release
	ln $(UNPACKED)/bin/* $(UNPACKED)/lib
	ln -sr build/sqlite $(UNPACKED)/lib
	env -u MAKEFLAGS -u MAKELEVEL MARMOT_BUILD=$(UNPACKED)/lib scripts/run-tests e2e $(ONLY)

# build/marmot may have been compiled with another OPT than the release.
dist-speed: dist-unpacked
	$(MAKE) BUILD=$(NATIVE) OPT=$(DIST_OPT) $(NATIVE)/marmot
	MARMOT_BUILD=$(UNPACKED)/lib PYTHONPATH=tests/lib \
	    /usr/bin/python3 tests/dist/speed.py $(NATIVE) $(UNPACKED)/bin

dist-cross:
	scripts/in-debian 13 tests/dist/cross-build

dist-git: all
	scripts/install-deps
	scripts/run-tests e2e --long long_git_install

.PHONY: dist-git dist-cross dist-speed dist-unpacked dist-test dist-e2e
