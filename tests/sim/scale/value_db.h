/* A real SQLite database of two pages, whose only value ends the second page.
 * The functions act as a program without the library. */
#ifndef TESTS_SIM_SCALE_VALUE_DB_H
#define TESTS_SIM_SCALE_VALUE_DB_H

#include "tests/sim/scale/hosts.h"

/* Creates or overwrites the file, as cp(1) does. */
void value_db_write(const char *path, uint64_t value);
/* Returns false if SQLite cannot read the value. */
bool value_db_read(const char *path, uint64_t *value);
/* Fills in the page with which `w` commits the value. */
void value_db_prepare(struct writer *w, uint64_t value);

#endif
