/* The version of this build. */
#ifndef BASE_VERSION_H
#define BASE_VERSION_H

#include <stdbool.h>
#include <stdint.h>

#define VERSION_MAX 48

/* A node refuses peers that are older than this. */
#define VERSION_OLDEST_PEER "1.2.0"
#define VERSION_REMEDY                                                    \
    "Either stop all nodes and upgrade them together, or upgrade one at " \
    "a time to " VERSION_OLDEST_PEER " first"

/* "0.1.0+412.1215477": the release, the number of commits, and the commit. */
extern const char version_text[];

/* A release X.Y.Z as the number X * 1000000 + Y * 1000 + Z. */
#define RELEASE_PART 1000u

/* Returns the release of this build as such a number. */
uint32_t version_release(void);

/* Returns true if `version` is older than VERSION_OLDEST_PEER. An empty text is
 * an unknown version, and gives false. */
bool version_is_too_old(const char *version);

#endif
