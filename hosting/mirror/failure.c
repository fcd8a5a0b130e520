#include "hosting/mirror/failure.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/escape.h"

bool failure_set(struct failure *f, const char *format, ...)
{
    va_list args;

    if (!f->set) {
        va_start(args, format);
        vsnprintf(f->why, sizeof f->why, format, args);
        va_end(args);
        escape_text(f->why, sizeof f->why);
    }
    f->set = true;
    return false;
}
