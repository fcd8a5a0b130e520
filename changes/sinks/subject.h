/* The NATS subject and the message id of a change event.
 *
 *   marmot.DB.TABLE     row events
 *   marmot.DB.%         other events: schema, none, gap
 *
 * Each name becomes one token of the subject. Everything except letters, digits
 * and other harmless ASCII characters is encoded as %XX. */
#ifndef SINKS_SUBJECT_H
#define SINKS_SUBJECT_H

#include <stddef.h>
#include <stdint.h>

/* A token with more bytes is truncated, and ends with its hash. */
#define SUBJECT_TOKEN_MAX 240u
#define SUBJECT_BYTES (2 * SUBJECT_TOKEN_MAX + 16)
#define SUBJECT_ID_BYTES 112u

/* Writes the prefix "marmot.DB.", and returns its length. */
size_t subject_of_db(const char *db, char out[SUBJECT_BYTES]);

/* Writes the subject and id of an event, given without its newline. `id` is
 * HISTORY:TXID:ROW, with SINCE- before the txid if the event has `since`.
 * Returns 0, ERR_CORRUPT or -ENOMEM. */
int subject_of_line(const char *db, const char *line, size_t len,
                    char subject[SUBJECT_BYTES], char id[SUBJECT_ID_BYTES]);

#endif
