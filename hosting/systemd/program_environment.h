/* The variables that marmot connect and marmot dev give to a program. A value
 * that the user has set for the program takes precedence. */
#ifndef HOSTING_SYSTEMD_PROGRAM_ENVIRONMENT_H
#define HOSTING_SYSTEMD_PROGRAM_ENVIRONMENT_H

#include <stddef.h>

#define LIBRARY_PRELOAD "libmarmot-preload.so"

/* The name of the last row is NULL. */
static const struct program_variable {
    const char *name, *value;
} program_environment[] = {
    {"MARMOT_BEGIN", "reserve"},
    {NULL, NULL},
};

#endif
