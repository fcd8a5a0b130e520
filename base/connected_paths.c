#include "base/connected_paths.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

void connected_paths_print(FILE *out, const char *path, bool is_directory)
{
    for (; *path != '\0'; path++) {
        unsigned char byte = (unsigned char)*path;

        if (isascii(byte) && (isalnum(byte) || strchr("/._-", byte) != NULL)) {
            fputc(byte, out);
        } else {
            fprintf(out, "+%02x", byte);
        }
    }
    fputs(is_directory ? "/:" : ":", out);
}

bool connected_paths_next(const char **list, char path[PATH_MAX])
{
    const char *at = *list + strspn(*list, ":");
    size_t len = 0;

    for (; *at != '\0' && *at != ':' && len < PATH_MAX - 1; len++) {
        if (at[0] == '+' && strspn(at + 1, "0123456789abcdef") >= 2) {
            path[len] = (char)strtol((char[]){at[1], at[2], '\0'}, NULL, 16);
            at += 3;
        } else {
            path[len] = *at++;
        }
    }
    path[len] = '\0';
    *list = at + strcspn(at, ":");
    return len > 0;
}
