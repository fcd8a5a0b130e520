/* Optional capabilities of a node, as a set of 64 bits.
 *
 * The hello has space for bits 3 to 11, and EXTENSION_FEATURES
 * (wire/extension.h) announces the rest. To add a feature, define the next free
 * bit and add it to features_supported().
 * node/core/features.h tells whether a peer or the whole cluster supports it.
 * FORMATS.md, "Features", lists the bits. */
#ifndef WIRE_FEATURES_H
#define WIRE_FEATURES_H

#include <stdint.h>

/* Every peer has these, because VERSION_OLDEST_PEER does: the bits 3 to 24,
 * except 13 and 16. */
#define FEATURES_BASE UINT64_C(0x1fedff8)

/* This base feature changes the effect of ENTRY_MEMBERS: a shard counts vacant
 * votes from the entry that enables it. */
#define FEATURE_VACANCIES (UINT64_C(1) << 15)

/* The node reads ENTRY_NAME_RESERVATION and snapshots of version 12. */
#define FEATURE_NAME_RESERVATIONS (UINT64_C(1) << 25)

/* The node keeps tenures (wire/tenure.h), and reads snapshots of version 13.
 * After shard 0, each other shard enables this feature in its own log. */
#define FEATURE_TENURES (UINT64_C(1) << 26)

/* The node reads large transactions, and stores their parts files. */
#define FEATURE_PARTS_FILES (UINT64_C(1) << 27)

/* The other bits of the hello's field have other meanings (wire/hello.h). */
#define FEATURES_IN_HELLO UINT64_C(0xff8)

/* Returns all features that this program supports. */
uint64_t features_supported(void);

#endif
