/* CRC-64 with the ISO 3309 polynomial, which LTX files use (wire/ltx.h). */
#ifndef WIRE_CRC64_H
#define WIRE_CRC64_H

#include <stddef.h>
#include <stdint.h>

/* Extends `crc`, which is 0 for empty input, over more bytes. */
uint64_t crc64_iso(uint64_t crc, const void *bytes, size_t len);

#endif
