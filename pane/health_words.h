/* What the status words of /health mean for a command that waits for a node. */
#ifndef PANE_HEALTH_WORDS_H
#define PANE_HEALTH_WORDS_H

#include <string.h>

/* The node works, but no application of its host takes requests. */
#define HEALTH_STANDBY "standby"
#define HEALTH_NOT_SERVING "not-serving"

/* Returns true if the status fails /health although the node's databases are
 * current and writable. `word` may be NULL. */
static inline bool health_spares_replication(const char *word)
{
    return word != NULL && (strcmp(word, "not-connected") == 0 ||
                            strcmp(word, "no-route") == 0 ||
                            strcmp(word, HEALTH_STANDBY) == 0 ||
                            strcmp(word, HEALTH_NOT_SERVING) == 0);
}

#endif
