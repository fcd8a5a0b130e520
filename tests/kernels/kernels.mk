# Debian's kernels 5.10 and 6.1 under QEMU. KERNELS=5.10 selects one. Needs amd64.
KERNELS ?= 5.10 6.1
kernels: all
	scripts/install-deps kernels
	tests/kernels/run $(BUILD) $(KERNELS)

# AppArmor, SELinux and Yama on a virtual machine. ONLY=PATTERN selects tests. Needs root.
confined:
	scripts/install-deps confined
	/usr/bin/python3 tests/hosts/run.py -confined $(ONLY)

.PHONY: kernels confined
