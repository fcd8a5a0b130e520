#include "base/escape.h"

#include <stdio.h>
#include <string.h>

#include "base/utf8.h"

static bool is_control(uint32_t c)
{
    return (c >= 0x7f && c <= 0x9f) || (c >= 0x2028 && c <= 0x202e) ||
           (c >= 0x2066 && c <= 0x2069);
}

size_t escape_character(const char *bytes, size_t len, char out[ESCAPE_BYTES])
{
    uint32_t c = 0;
    size_t n = utf8_decode(bytes, len, &c);

    out[0] = '\0';
    if (c == '\n' || c == '\r' || c == '\t') {
        memcpy(out, c == '\n' ? "\\n" : c == '\r' ? "\\r" : "\\t", 3);
    } else if (n == 0 || c < ' ') {
        snprintf(out, ESCAPE_BYTES, "\\x%02x", (unsigned char)*bytes);
    } else if (is_control(c)) {
        snprintf(out, ESCAPE_BYTES, "\\u%04x", (uint16_t)c);
    }
    return n > 0 ? n : 1;
}

char *escape_text(char *text, size_t size)
{
    size_t at = 0, end = strlen(text);

    while (at < end) {
        char escape[ESCAPE_BYTES];
        size_t n = escape_character(text + at, end - at, escape);
        size_t len = strlen(escape), rest = end - at - n;

        if (len == 0) {
            at += n;
            continue;
        }
        if (at + len >= size) {
            break;
        }
        rest = at + len + rest < size ? rest : size - 1 - at - len;
        memmove(text + at + len, text + at + n, rest);
        memcpy(text + at, escape, len);
        at += len;
        end = at + rest;
    }
    text[at] = '\0';
    return text;
}
