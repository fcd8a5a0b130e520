/* An archive in an S3 bucket. Use it through archive/storage.h. */
#ifndef ARCHIVE_S3_H
#define ARCHIVE_S3_H

#include "archive/storage.h"

int s3_open(const char *url, const char *keys_file, struct storage **out,
            char *why, size_t size);

#endif
