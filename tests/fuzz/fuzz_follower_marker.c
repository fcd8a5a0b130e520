/* A follower's marker: a claim that is accepted is written as the same line. */
#include <sys/mman.h>
#include <unistd.h>

#include "node/follow/marker.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct follower_marker marker = {.fd = memfd_create("marker", 0)};
    struct follower_claim claim;
    char line[128];

    CHECK(write(marker.fd, data, size) == (ssize_t)size);
    if (follower_claim_read(marker.fd, &claim) == 0) {
        ssize_t len;

        CHECK(claim.exists == (size > 0));
        CHECK(ftruncate(marker.fd, 0) == 0);
        CHECK(follower_marker_write(&marker, &claim) == 0);
        len = pread(marker.fd, line, sizeof line, 0);
        CHECK(len >= 0 && (size_t)len <= size);
        CHECK(len == 0 || memcmp(line, data, (size_t)len) == 0);
    }
    close(marker.fd);
    return 0;
}
