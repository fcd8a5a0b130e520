/* NAME/superseded.json lists histories that cannot affect which one is current.
 * Each deployment of a container adds a history, and without this list every
 * later deployment would read them all. The list only saves requests: if it is
 * missing or in doubt, all histories are read. */
#ifndef ARCHIVE_SUPERSEDED_H
#define ARCHIVE_SUPERSEDED_H

#include "archive/history.h"

/* Works like lineage_load(), but may omit superseded histories. It never omits
 * the history `needed`, which may be "". If `successor` is not NULL, that
 * cluster is about to continue the current history, and the list is updated. */
int superseded_load(struct storage *s, const char *name, const char *needed,
                    const char *successor, struct histories *out);

/* Deletes the list. */
int superseded_forget(struct storage *s, const char *name);

#endif
