/* A follower's marker: only a marker of release 1.3.0 has a claim, and its
 * upgrade leaves a marker without one. */
#include <sys/mman.h>
#include <unistd.h>

#include "node/follow/marker.h"
#include "tests/fuzz/fuzz.h"

static bool begins_with(const uint8_t *data, size_t size, const char *prefix)
{
    return size >= strlen(prefix) && memcmp(data, prefix, strlen(prefix)) == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct follower_marker m = {.fd = memfd_create("marker", 0),
                                .path = "marker"};
    int expected = begins_with(data, size, "marmot-follower-") ? 0
                   : size == 0                                 ? ERR_NOT_FOUND
                                                               : ERR_CORRUPT;
    struct follower_claim claim;

    CHECK(write(m.fd, data, size) == (ssize_t)size);
    CHECK(follower_claim_read(m.fd, &m.released) == expected);
    CHECK(begins_with(data, size, "marmot-follower-1 ") ||
          (m.released.identity | m.released.lineage | m.released.checksum) ==
              0);
    follower_marker_upgrade(&m);
    CHECK(follower_claim_read(m.fd, &claim) == expected && claim.identity == 0);
    close(m.fd);
    return 0;
}
