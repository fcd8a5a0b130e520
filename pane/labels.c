#include "pane/labels.h"

#include <stdio.h>
#include <string.h>

#include "base/buf.h"
#include "base/limits.h"
#include "base/match.h"
#include "base/sidecar.h"

#define LABELED_BYTES_MAX 65536u

/* Only a whole word or the value of db= counts as a name. */
static void append_word(struct buf *out, const char *word, size_t len,
                        labels_find *find, void *arg)
{
    char name[DB_NAME_MAX + 1] = "", room[PATH_MAX];
    size_t start = starts_with(word, "db=") ? strlen("db=") : 0, end = len;
    const char *label;

    while (end > start && strchr(".,:;", word[end - 1]) != NULL) {
        end--;
    }
    if (end - start <= DB_NAME_MAX) {
        memcpy(name, word + start, end - start);
    }
    if (ends_with(name, SIDECAR_SOCKET)) {
        label = find(arg, name, room);
        (void)buf_append(out, word, start);
        (void)buf_append(out, label, strlen(label));
    } else {
        end = 0;
    }
    (void)buf_append(out, word + end, len - end + (word[len] == ' '));
}

/* A command or a flag extends to the end of its sentence. jansson keeps the old
 * text if a label is not UTF-8. */
static void apply_to_string(json_t *string, labels_find *find, void *arg)
{
    bool in_command = false;
    struct buf out;

    buf_init(&out, LABELED_BYTES_MAX);
    for (const char *at = json_string_value(string); *at != '\0';) {
        size_t len = strcspn(at, " "), step = len + (at[len] == ' ');

        in_command |= starts_with(at, "marmot ") || at[0] == '-';
        if (in_command) {
            (void)buf_append(&out, at, step);
        } else {
            append_word(&out, at, len, find, arg);
        }
        in_command &= len == 0 || at[len - 1] != '.';
        at += step;
    }
    if (out.err == 0) {
        json_string_setn(string, (const char *)out.data, out.len);
    }
    buf_close(&out);
}

/* jansson limits the depth. NOLINTNEXTLINE(misc-no-recursion) */
void labels_apply(json_t *json, const char *kept, labels_find *find, void *arg)
{
    const char *key, *text = json_string_value(json);
    json_t *value;

    if (text != NULL && strstr(text, SIDECAR_SOCKET) != NULL) {
        apply_to_string(json, find, arg);
    }
    for (size_t i = 0; i < json_array_size(json); i++) {
        labels_apply(json_array_get(json, i), kept, find, arg);
    }
    json_object_foreach(json, key, value)
    {
        if (strcmp(key, kept) != 0) {
            labels_apply(value, kept, find, arg);
        }
    }
}
