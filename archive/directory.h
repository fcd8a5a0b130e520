/* An archive in a directory. Use it through archive/storage.h. */
#ifndef ARCHIVE_DIRECTORY_H
#define ARCHIVE_DIRECTORY_H

#include "archive/storage.h"

int directory_open(struct storage **out, char *why, size_t size);

#endif
