/* The flags -db-dir, -db-subdirs and -claim. */
#ifndef NODE_OPTIONS_DIRECTORY_H
#define NODE_OPTIONS_DIRECTORY_H

#include "node/options/values.h"

int options_take_directory(struct parse *p, enum node_flag flag,
                           const char *arg);

#endif
