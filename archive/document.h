/* The small JSON objects of an archive. Errors leave an explanation in the
 * storage's `why`. */
#ifndef ARCHIVE_DOCUMENT_H
#define ARCHIVE_DOCUMENT_H

#include <jansson.h>

#include "archive/storage.h"

/* Returns 0, ERR_NOT_FOUND, ERR_CORRUPT, ERR_VERSION or an error of the
 * storage. The caller releases *out, which is NULL after an error. */
int document_read(struct storage *s, const char *key, json_t **out);

/* Adds the format number and stores the object. Takes `document`, which may be
 * NULL after a failed allocation. */
int document_write(struct storage *s, const char *key, json_t *document);

/* Decodes a percent-encoded text. Returns false if it had to be cut. */
bool document_unescape(const char *text, char *out, size_t size);

#endif
