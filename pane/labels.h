/* Shows databases to people by their labels.
 *
 * A file in -db-dir with special characters has an escaped name, such as
 * my_20shop.db-marmot. Its label is its relative path, "my shop.db". Any other
 * database has its name as its label. */
#ifndef PANE_LABELS_H
#define PANE_LABELS_H

#include <jansson.h>
#include <limits.h>

/* Returns the label of `name`, which may be in `room`, or else `name`. */
typedef const char *labels_find(void *arg, const char *name,
                                char room[PATH_MAX]);

/* Replaces the escaped names in all strings of `json`, except below the key
 * `kept`. A name stays in a path, and in a command that a message suggests,
 * where a shell would misread the label. */
void labels_apply(json_t *json, const char *kept, labels_find *find, void *arg);

#endif
