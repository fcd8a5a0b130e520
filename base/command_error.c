#include "base/command_error.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/out_of_memory.h"
#include "base/output.h"

int cli_fail(const char *format, ...)
{
    char *text, *line;
    va_list args;

    va_start(args, format);
    if (vasprintf(&text, format, args) < 0) {
        out_of_memory(strlen(format));
    }
    va_end(args);
    line = output_line(text);
    fprintf(stderr, "marmot: %s\n", line);
    free(line);
    free(text);
    return 1;
}
