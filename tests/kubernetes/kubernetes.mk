# The chart on a real Kubernetes cluster, and the Compose file under Docker.
# These targets need root and an amd64 host.

TEST_CLUSTER := DIST_CACHE=$(DIST_CACHE) tests/kubernetes/cluster

kubernetes-inputs: tarball
	scripts/install-deps kubernetes
	tests/dist/prepare $(DIST_CACHE)/test $(ZIG)/zig kubernetes docker django pocketbase ntfy \
	    release_120 release_130 released_chart
	dist/image-root $(ARCH) $(SYSROOT)

kubernetes: kubernetes-inputs
	$(TEST_CLUSTER) test $(ONLY)

kubernetes-up: kubernetes-inputs
	$(TEST_CLUSTER) up

kubernetes-down:
	$(TEST_CLUSTER) down

.PHONY: kubernetes kubernetes-inputs kubernetes-up kubernetes-down
