/* follow/history.c with the size that the run has drawn, so that links fall out
 * of it. This object replaces the product's at the link. */
#include "tests/sim/followers_internal.h"

#undef FOLLOWER_QUEUE_BYTES
#define FOLLOWER_QUEUE_BYTES (sim_now->followers->history_bytes)
#include "follow/history.c" /* NOLINT(bugprone-suspicious-include) */
