# Debian's kernels 5.10 and 6.1 under QEMU. KERNELS=5.10 selects one. Needs amd64.
KERNELS ?= 5.10 6.1
kernels: all
	scripts/install-deps kernels
	tests/kernels/run $(BUILD) $(KERNELS)

.PHONY: kernels
