#include "archive/document.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/buf.h"
#include "base/err.h"
#include "base/json_fields.h"

#define FORMAT 1
#define DOCUMENT_BYTES_MAX 65536u

bool document_unescape(const char *text, char *out, size_t size)
{
    size_t len = 0;

    for (; *text != '\0' && len + 1 < size; len++) {
        if (*text == '%' && strspn(text + 1, "0123456789ABCDEF") >= 2) {
            char digits[3] = {text[1], text[2], '\0'};
            out[len] = (char)strtoul(digits, NULL, 16);
            text += 3;
        } else {
            out[len] = *text++;
        }
    }
    out[len] = '\0';
    return *text == '\0';
}

static int append(void *arg, const uint8_t *bytes, size_t len)
{
    (void)buf_append(arg, bytes, len);
    return 0;
}

static int parse(const struct buf *text, json_t **out)
{
    json_t *document;
    json_int_t format;

    errno = 0; /* Jansson reports few of its failed allocations. */
    document = json_loadb((const char *)text->data, text->len, 0, NULL);
    if (document == NULL) {
        return errno == ENOMEM ? -ENOMEM : ERR_CORRUPT;
    }
    format = field_integer(document, "format");
    if (format != FORMAT) {
        json_decref(document);
        return format > FORMAT ? ERR_VERSION : ERR_CORRUPT;
    }
    *out = document;
    return 0;
}

int document_read(struct storage *s, const char *key, json_t **out)
{
    struct buf text;
    int rv;

    *out = NULL;
    buf_init(&text, DOCUMENT_BYTES_MAX);
    rv = storage_get(s, key, DOCUMENT_BYTES_MAX, append, &text);
    if (rv == 0) {
        rv = text.err != 0 ? text.err : parse(&text, out);
        if (rv != 0) {
            storage_fail(s, rv, "cannot use %s/%s: %s", s->url, key,
                         rv == ERR_VERSION
                             ? "a newer version wrote it. Upgrade marmot"
                             : err_str(rv));
        }
    }
    buf_close(&text);
    return rv;
}

int document_write(struct storage *s, const char *key, json_t *document)
{
    char *text =
        json_object_set_new(document, "format", json_integer(FORMAT)) == 0
            ? json_dumps(document, JSON_INDENT(2))
            : NULL;
    int rv = text == NULL ? storage_fail(s, -ENOMEM, "out of memory")
                          : storage_put_text(s, key, text);

    free(text);
    json_decref(document);
    return rv;
}
