#include "archive/writer_mark.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "archive/document.h"
#include "base/err.h"

static const char *key_of(const char *cluster, uint64_t node,
                          char key[STORAGE_KEY_BYTES])
{
    snprintf(key, STORAGE_KEY_BYTES, "@writer-%s.%" PRIu64 ".json", cluster,
             node);
    return key;
}

int writer_mark_read(struct storage *s, const char *cluster, uint64_t node,
                     struct writer_mark *out)
{
    char key[STORAGE_KEY_BYTES];
    json_t *document;
    int rv = document_read(s, key_of(cluster, node, key), &document);

    if (rv != 0 && rv != ERR_NOT_FOUND && rv != ERR_CORRUPT) {
        return rv;
    }
    out->is_missing = rv == ERR_NOT_FOUND;
    out->process = strtoull(document_text(document, "process"), NULL, 16);
    out->uptime_us =
        (uint64_t)json_integer_value(json_object_get(document, "uptime_us"));
    json_decref(document);
    return 0;
}

int writer_mark_write(struct storage *s, const char *cluster, uint64_t node,
                      const struct writer_mark *mark)
{
    char key[STORAGE_KEY_BYTES];

    return document_write(s, key_of(cluster, node, key),
                          json_pack("{s:o, s:I}", "process",
                                    json_sprintf("%016" PRIx64, mark->process),
                                    "uptime_us", (json_int_t)mark->uptime_us));
}
