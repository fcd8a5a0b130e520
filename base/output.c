#include "base/output.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/escape.h"
#include "base/new_file.h"
#include "base/out_of_memory.h"
#include "base/utf8.h"

#define BLOCK_BYTES 8192

struct stream {
    int fd;
    /* A write can end within a character, which then waits here. */
    char character[UTF8_BYTES_MAX];
    size_t len;
};

static bool is_incomplete(const struct stream *s)
{
    return s->len < utf8_length((uint8_t)s->character[0]) &&
           (s->len == 1 || (s->character[s->len - 1] & 0xc0) == 0x80);
}

/* Moves the waiting bytes to `out` unless more must follow. Returns the length
 * of their escaped form. */
static size_t take_characters(struct stream *s, char *out)
{
    size_t used = 0;

    while (s->len > 0 && !is_incomplete(s)) {
        char escape[ESCAPE_BYTES];
        size_t n = escape_character(s->character, s->len, escape);
        bool passes = escape[0] == '\0' || s->character[0] == '\n' ||
                      s->character[0] == '\t';
        size_t len = passes ? n : strlen(escape);

        memcpy(out + used, passes ? s->character : escape, len);
        used += len;
        s->len -= n;
        memmove(s->character, s->character + n, s->len);
    }
    return used;
}

static ssize_t write_escaped(void *stream, const char *bytes, size_t len)
{
    struct stream *s = stream;
    char block[BLOCK_BYTES + UTF8_BYTES_MAX * ESCAPE_BYTES];

    for (size_t at = 0; at < len;) {
        size_t used = 0;

        for (; at < len && used < BLOCK_BYTES; at++) {
            if (s->len == 0 && bytes[at] >= ' ' && bytes[at] <= '~') {
                block[used++] = bytes[at];
            } else {
                s->character[s->len++] = bytes[at];
                used += take_characters(s, block + used);
            }
        }
        if (file_write_all(s->fd, block, used) != 0) {
            return 0;
        }
    }
    return (ssize_t)len;
}

static int close_stream(void *stream)
{
    free(stream);
    return 0;
}

FILE *output_open(int fd, int mode)
{
    struct stream *s = must_alloc(sizeof *s);
    FILE *out = fopencookie(
        s, "w",
        (cookie_io_functions_t){.write = write_escaped, .close = close_stream});

    if (out == NULL) {
        out_of_memory(sizeof *s);
    }
    s->fd = fd;
    setvbuf(out, NULL, mode, 0);
    return out;
}

void output_escape_streams(void)
{
    stdout =
        output_open(STDOUT_FILENO, isatty(STDOUT_FILENO) ? _IOLBF : _IOFBF);
    stderr = output_open(STDERR_FILENO, _IONBF);
}

char *output_line(const char *text)
{
    size_t len = strlen(text), size = len * (ESCAPE_BYTES - 1) + 1;

    return escape_text(memcpy(must_alloc(size), text, len + 1), size);
}
