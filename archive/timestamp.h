/* Wall-clock times in milliseconds since 1970, and their text forms. */
#ifndef ARCHIVE_TIMESTAMP_H
#define ARCHIVE_TIMESTAMP_H

#include <stdint.h>

#define TIMESTAMP_BYTES 64

int64_t timestamp_now(void);

/* Accepts RFC 3339, "2026-12-15 14:05[:30[.5]]" with or without a zone, a date
 * alone, "now" and "10 minutes ago". Sets *local, which may be NULL, if the
 * text was read in the local time zone. */
bool timestamp_parse(const char *text, int64_t now_ms, int64_t *ms,
                     bool *local);

/* Writes and returns "2026-12-15T13:05:00.000Z". */
const char *timestamp_utc(int64_t ms, char out[TIMESTAMP_BYTES]);
/* Writes and returns "2026-12-15 14:05:00.000 +01:00", in the local zone. */
const char *timestamp_local(int64_t ms, char out[TIMESTAMP_BYTES]);
/* Writes and returns the name that the local zone has at that time: "CET". */
const char *timestamp_zone(int64_t ms, char out[TIMESTAMP_BYTES]);

#endif
