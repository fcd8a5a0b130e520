#include "base/command_error.h"

#include <stdarg.h>
#include <stdio.h>

int cli_fail(const char *format, ...)
{
    va_list args;

    fputs("marmot: ", stderr);
    va_start(args, format);
    vfprintf(stderr, format, args);
    va_end(args);
    fputc('\n', stderr);
    return 1;
}
