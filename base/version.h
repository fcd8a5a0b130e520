/* The version of this build. */
#ifndef BASE_VERSION_H
#define BASE_VERSION_H

#include <stdbool.h>
#include <stdint.h>

#define VERSION_MAX 48

/* Marmot refuses peers, libraries and supervisors that are older than this.
 * Change these three together with FEATURES_BASE. */
#define VERSION_OLDEST_PEER "1.3.0"
#define RELEASE_OLDEST 1003000u
#define VERSION_TOO_OLD "1.2 or earlier"
#define VERSION_REMEDY                                                    \
    "Either stop all nodes and upgrade them together, or upgrade one at " \
    "a time to " VERSION_OLDEST_PEER " first"

/* "0.1.0+412.1215477": the release, the number of commits, and the commit. */
extern const char version_text[];

/* A release X.Y.Z as the number X * 1000000 + Y * 1000 + Z. */
#define RELEASE_PART 1000u

/* Returns the release of this build as such a number. */
uint32_t version_release(void);

/* Returns true if `release` is known to be too old. 0 is an unknown release. */
static inline bool release_is_too_old(uint32_t release)
{
    return release != 0 && release < RELEASE_OLDEST;
}

/* Returns true if `version` is older than VERSION_OLDEST_PEER. An empty text is
 * an unknown version, and gives false. */
bool version_is_too_old(const char *version);

#endif
