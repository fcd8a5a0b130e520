#include "archive/history.h"

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "archive/timestamp.h"
#include "base/err.h"

#define ABOUT_FORMAT 1
#define ABOUT_BYTES_MAX 16384u
#define NAMES_BYTES_MAX (256u << 20)

bool history_id_valid(const char *text)
{
    return strspn(text, "0123456789abcdef") == HISTORY_ID_BYTES - 1 &&
           text[HISTORY_ID_BYTES - 1] == '\0';
}

void history_directory(const struct history *h,
                       char out[LTX_CHAIN_DIRECTORY_BYTES])
{
    snprintf(out, LTX_CHAIN_DIRECTORY_BYTES, "%s/%s/", h->name, h->id);
}

/* ---- about.json ---------------------------------------------------------- */

static const char *text_of(const json_t *about, const char *key)
{
    const char *text = json_string_value(json_object_get(about, key));

    return text != NULL ? text : "";
}

/* A file name need not be UTF-8, so about.json holds it percent-encoded. */
static void encode_file(const char *file, char *out)
{
    for (const unsigned char *p = (const void *)file; *p != '\0'; p++) {
        out += *p > 126 || *p == '%' ? snprintf(out, 4, "%%%02X", *p)
                                     : snprintf(out, 2, "%c", *p);
    }
    *out = '\0';
}

static void decode_file(const char *text, char out[HISTORY_FILE_BYTES])
{
    size_t len = 0;

    for (; *text != '\0' && len + 1 < HISTORY_FILE_BYTES; len++) {
        if (*text == '%' && strspn(text + 1, "0123456789ABCDEF") >= 2) {
            char digits[3] = {text[1], text[2], '\0'};
            out[len] = (char)strtoul(digits, NULL, 16);
            text += 3;
        } else {
            out[len] = *text++;
        }
    }
    out[len] = '\0';
}

static int decode(const json_t *about, struct history *out)
{
    json_int_t format = json_integer_value(json_object_get(about, "format"));
    const char *ended = text_of(about, "ended");
    struct history h = {.began_ms = 0};
    struct uuid cluster;

    if (format > ABOUT_FORMAT) {
        return ERR_VERSION;
    }
    if (format != ABOUT_FORMAT || !db_name_valid(text_of(about, "database")) ||
        !history_id_valid(text_of(about, "history")) ||
        !uuid_parse(text_of(about, "cluster"), &cluster) ||
        !timestamp_parse(text_of(about, "began"), 0, &h.began_ms, NULL) ||
        (*ended != '\0' && !timestamp_parse(ended, 0, &h.ended_ms, NULL))) {
        return ERR_CORRUPT;
    }
    snprintf(h.name, sizeof h.name, "%s", text_of(about, "database"));
    snprintf(h.id, sizeof h.id, "%s", text_of(about, "history"));
    snprintf(h.why, sizeof h.why, "%s", text_of(about, "why"));
    if (db_name_valid(text_of(about, "renamed_to"))) {
        snprintf(h.new_name, sizeof h.new_name, "%s",
                 text_of(about, "renamed_to"));
    }
    if (*text_of(about, "mode") != '\0') {
        h.access.mode =
            (strtoul(text_of(about, "mode"), NULL, 8) & 0060) | 0600;
        snprintf(h.access.owner, sizeof h.access.owner, "%s",
                 text_of(about, "owner"));
    }
    uuid_text(&cluster, h.cluster);
    decode_file(text_of(about, "file"), h.file);
    *out = h;
    return 0;
}

static int append(void *arg, const uint8_t *bytes, size_t len)
{
    (void)buf_append(arg, bytes, len);
    return 0;
}

int history_read(struct storage *s, const char *directory, struct history *out)
{
    char key[STORAGE_KEY_BYTES];
    struct buf text;
    int rv;

    snprintf(key, sizeof key, "%sabout.json", directory);
    buf_init(&text, ABOUT_BYTES_MAX);
    rv = storage_get(s, key, ABOUT_BYTES_MAX, append, &text);
    if (rv == 0) {
        json_t *about;
        errno = 0; /* Jansson reports few of its failed allocations. */
        about = json_loadb((const char *)text.data, text.len, 0, NULL);
        rv = text.err != 0                      ? text.err
             : about == NULL && errno == ENOMEM ? -ENOMEM
                                                : decode(about, out);
        json_decref(about);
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

int history_write(struct storage *s, const struct history *h)
{
    char began[TIMESTAMP_BYTES], ended[TIMESTAMP_BYTES];
    char key[STORAGE_KEY_BYTES], file[3 * HISTORY_FILE_BYTES], *text;
    json_t *about;
    int rv;

    encode_file(h->file, file);
    about =
        json_pack("{s:i, s:s, s:s, s:s, s:s?, s:s, s:s?, s:s?, s:s?}", "format",
                  ABOUT_FORMAT, "database", h->name, "history", h->id,
                  "cluster", h->cluster, "file", file[0] != '\0' ? file : NULL,
                  "began", timestamp_utc(h->began_ms, began), "ended",
                  h->ended_ms != 0 ? timestamp_utc(h->ended_ms, ended) : NULL,
                  "why", h->ended_ms != 0 ? h->why : NULL, "renamed_to",
                  h->new_name[0] != '\0' ? h->new_name : NULL);
    if (h->access.mode != 0) {
        json_object_set_new(about, "mode", json_sprintf("%o", h->access.mode));
        json_object_set_new(about, "owner", json_string(h->access.owner));
    }
    text = json_dumps(about, JSON_INDENT(2));
    snprintf(key, sizeof key, "%s/%s/about.json", h->name, h->id);
    rv = text == NULL ? storage_fail(s, -ENOMEM, "out of memory")
                      : storage_put_text(s, key, text);
    free(text);
    json_decref(about);
    return rv;
}

/* ---- listing ------------------------------------------------------------- */

static int add_name(void *arg, const struct storage_entry *entry)
{
    if (entry->is_directory && db_name_valid(entry->name)) {
        (void)buf_append(arg, entry->name, strlen(entry->name) + 1);
    }
    return 0;
}

int history_names(struct storage *s, const char *directory, struct buf *out)
{
    int rv;

    buf_init(out, NAMES_BYTES_MAX);
    rv = storage_list(s, directory, add_name, out);
    if (rv == 0 && out->err != 0) {
        rv = storage_fail(s, out->err, "cannot list %s/%s: %s", s->url,
                          directory, err_str(out->err));
    }
    return rv;
}

/* Returns ERR_NOT_FOUND if the directory is not a history. */
static int date_by_files(struct storage *s, const char *directory,
                         struct history *h)
{
    struct ltx_chain c;
    int rv;

    ltx_chain_init(&c, s, directory);
    rv = ltx_chain_load(&c);
    if (rv == 0) {
        rv = c.count == 0 ? ERR_NOT_FOUND : ltx_chain_read_time(&c, c.files);
    }
    if (rv == 0) {
        h->began_ms = c.files[0].time_ms;
    }
    ltx_chain_close(&c);
    return rv;
}

static int add_history(struct storage *s, const char *parent, const char *id,
                       struct histories *out)
{
    char directory[LTX_CHAIN_DIRECTORY_BYTES];
    struct history h = {.began_ms = 0}, *list;
    int rv;

    snprintf(directory, sizeof directory, "%s%s/", parent, id);
    rv = history_read(s, directory, &h);
    if (rv == ERR_NOT_FOUND || rv == ERR_CORRUPT) {
        rv = date_by_files(s, directory, &h);
    }
    if (rv != 0) {
        return rv == ERR_NOT_FOUND ? 0 : rv;
    }
    /* The place counts, since a directory may have been copied or renamed. */
    snprintf(h.id, sizeof h.id, "%s", id);
    if (parent[0] != '\0') {
        snprintf(h.name, sizeof h.name, "%.*s", (int)strlen(parent) - 1,
                 parent);
    }
    list = realloc(out->list, (out->count + 1) * sizeof h);
    if (list == NULL) {
        return storage_fail(s, -ENOMEM, "out of memory");
    }
    out->list = list;
    out->list[out->count++] = h;
    return 0;
}

static int newest_first(const void *left, const void *right)
{
    const struct history *a = left, *b = right;

    if (a->began_ms != b->began_ms) {
        return a->began_ms > b->began_ms ? -1 : 1;
    }
    return strcmp(a->id, b->id);
}

int histories_load(struct storage *s, const char *directory,
                   struct histories *out)
{
    struct buf ids;
    int rv = history_names(s, directory, &ids);

    *out = (struct histories){0};
    for (size_t at = 0; rv == 0 && at < ids.len;) {
        const char *id = (const char *)ids.data + at;
        rv = history_id_valid(id) ? add_history(s, directory, id, out) : 0;
        at += strlen(id) + 1;
    }
    buf_close(&ids);
    if (rv != 0) {
        free(out->list);
        *out = (struct histories){0};
    } else if (out->count > 1) {
        qsort(out->list, out->count, sizeof *out->list, newest_first);
    }
    return rv;
}
