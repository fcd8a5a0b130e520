/* Converts text from a database's encoding to UTF-8. */
#ifndef ROWS_TEXT_H
#define ROWS_TEXT_H

#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"

/* These are the values at offset 56 of the database header. */
enum text_encoding { TEXT_UTF8 = 1, TEXT_UTF16_LE = 2, TEXT_UTF16_BE = 3 };

/* Returns 0 or out->err. If the bytes are invalid in that encoding, appends
 * nothing and returns ERR_CORRUPT. */
int text_to_utf8(const uint8_t *bytes, size_t len, enum text_encoding encoding,
                 struct buf *out);

/* Converts a name or statement, which SQLite accepts even if it is not valid
 * text. A stray byte in UTF-8 is read as Latin-1, and an unpaired surrogate in
 * UTF-16 becomes U+FFFD. Returns 0 or out->err. */
int text_to_utf8_lenient(const uint8_t *bytes, size_t len,
                         enum text_encoding encoding, struct buf *out);

#endif
