# The wheel and the npm package. The Makefile includes this file.

packages: tarball
	$(call announce,PACK,build/dist: the wheel and the npm package for $(ARCH))
	rm -f build/dist/*_$(CPU).whl build/dist/*-$(ARCH).tgz
	python3 dist/pack.py $(PORTABLE)/tree build/dist $(ARCH)
	dist/checksums build/dist

# What the packages contain if they are built from source.
bundle: all
	$(call announce,PACK,build/bundle)
	rm -rf build/bundle
	install -D -s -t build/bundle/bin $(filter-out %.so,$(PRODUCTS))
	install -D -s -m 644 -t build/bundle/lib $(filter %.so,$(PRODUCTS))

local-packages: bundle
	$(call announce,PACK,build/packages)
	rm -rf build/packages
	mkdir build/packages
	python3 dist/pack.py build/bundle build/packages

.PHONY: packages bundle local-packages
