#include "base/words.h"

#include <errno.h>
#include <string.h>

#define BLANKS " \t\n"

/* Unquotes the word at *rest in place, and advances *rest past it. */
static int take_word(char **rest)
{
    char *in = *rest, *out = in, quote = '\0';

    for (; *in != '\0' && (quote != '\0' || strchr(BLANKS, *in) == NULL);
         in++) {
        if (*in == quote) {
            quote = '\0';
        } else if (quote == '\0' && (*in == '\'' || *in == '"')) {
            quote = *in;
        } else if (quote == '\0' && strchr("|&;<>$`", *in) != NULL) {
            return -ENOTSUP;
        } else {
            in += *in == '\\' && in[1] != '\0' &&
                  (quote == '\0' ||
                   (quote == '"' && strchr("\"\\$`", in[1]) != NULL));
            *out++ = *in;
        }
    }
    *rest = in + (*in != '\0');
    *out = '\0';
    return quote == '\0' ? 0 : -EINVAL;
}

int words_split(char *text, char **words, size_t max)
{
    size_t count = 0;

    for (text += strspn(text, BLANKS); *text != '\0';
         text += strspn(text, BLANKS)) {
        int rv;

        if (count == max) {
            return -E2BIG;
        }
        words[count++] = text;
        rv = take_word(&text);
        if (rv != 0) {
            return rv;
        }
    }
    words[count] = NULL;
    return (int)count;
}
