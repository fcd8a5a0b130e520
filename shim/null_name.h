/* The test for a null file name in a function that replaces one of libc's. */
#ifndef SHIM_NULL_NAME_H
#define SHIM_NULL_NAME_H

#include <stddef.h>

/* libc declares most names as never null, so the compiler removes a plain
 * comparison. Programs do pass null names, and the kernel answers them. */
static inline bool name_is_null(const char *name)
{
    const char *volatile given = name;

    return given == NULL;
}

#endif
