/* This is the only object that changes with every commit. */
#include "base/version.h"

#include <stdlib.h>
#include <string.h>

/* The Makefile defines it for the programs, but not for unit tests, so that a
 * commit does not relink all of them. */
#ifndef MARMOT_VERSION
#define MARMOT_VERSION VERSION_OLDEST_PEER
#endif

_Static_assert(sizeof MARMOT_VERSION <= VERSION_MAX, "peers would ignore it");

const char version_text[] = MARMOT_VERSION;

uint32_t version_release(void)
{
    const char *at = version_text;
    uint32_t release = 0;

    for (int i = 0; i < 3; i++) {
        release = release * RELEASE_PART + (uint32_t)atoi(at);
        at += strcspn(at, ".");
        at += *at == '.';
    }
    return release;
}

bool version_is_too_old(const char *version)
{
    return version[0] != '\0' && strverscmp(version, VERSION_OLDEST_PEER) < 0;
}
