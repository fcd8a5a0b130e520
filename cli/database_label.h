/* The labels (pane/labels.h) with which commands show databases. JSON output
 * always has the names. */
#ifndef CLI_DATABASE_LABEL_H
#define CLI_DATABASE_LABEL_H

#include <jansson.h>

/* Remembers the labels in an answer of /status. A hashed name cannot be decoded
 * without them. Any other document, or NULL, is ignored. */
void database_labels_learn(const json_t *status);

/* Returns `name`, or a label that stays valid until the process exits. */
const char *database_label(const char *name);

/* Replaces the escaped names in a document that is only to be printed. */
void database_labels_apply(json_t *json);

#endif
