/* Where in NATS a line goes, and how it is known there again.
 *
 *   marmot.DB.TABLE    rows
 *   marmot.DB.%        what concerns more: schema, none, gap
 *
 * Whatever a name holds is one token of a subject: all but letters, digits and
 * other harmless ASCII characters is %XX. */
#ifndef SINKS_SUBJECT_H
#define SINKS_SUBJECT_H

#include <stddef.h>
#include <stdint.h>

#define SUBJECT_TOKEN_MAX 240u /* bytes; longer ones end in their hash */
#define SUBJECT_BYTES (2 * SUBJECT_TOKEN_MAX + 16)
#define SUBJECT_ID_BYTES 112u

/* "marmot.DB." and room for more. Returns its length. */
size_t subject_of_db(const char *db, char out[SUBJECT_BYTES]);

/* Of a line without its end. `id` is what the line has as id: history, txid and
 * row with colons between them, and `since-` before the txid where it has that.
 * Returns 0 or ERR_CORRUPT. */
int subject_of_line(const char *db, const char *line, size_t len,
                    char subject[SUBJECT_BYTES], char id[SUBJECT_ID_BYTES]);

#endif
