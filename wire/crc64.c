#include "wire/crc64.h"

#include "base/bytes.h"

#define POLYNOMIAL UINT64_C(0xd800000000000000)

/* table[k][b] is the remainder of byte b followed by k zero bytes. */
static uint64_t table[8][256];

__attribute__((constructor)) static void fill_table(void)
{
    for (unsigned b = 0; b < 256; b++) {
        uint64_t crc = b;
        for (int bit = 0; bit < 8; bit++) {
            crc = crc >> 1 ^ (crc & 1 ? POLYNOMIAL : 0);
        }
        table[0][b] = crc;
    }
    for (unsigned k = 1; k < 8; k++) {
        for (unsigned b = 0; b < 256; b++) {
            uint64_t crc = table[k - 1][b];
            table[k][b] = table[0][crc & 255] ^ crc >> 8;
        }
    }
}

uint64_t crc64_iso(uint64_t crc, const void *bytes, size_t len)
{
    const uint8_t *p = bytes;

    crc = ~crc;
    for (; len >= 8; p += 8, len -= 8) {
        crc ^= get_le64(p);
        crc = table[7][crc & 255] ^ table[6][crc >> 8 & 255] ^
              table[5][crc >> 16 & 255] ^ table[4][crc >> 24 & 255] ^
              table[3][crc >> 32 & 255] ^ table[2][crc >> 40 & 255] ^
              table[1][crc >> 48 & 255] ^ table[0][crc >> 56];
    }
    for (; len > 0; p++, len--) {
        crc = table[0][(crc ^ *p) & 255] ^ crc >> 8;
    }
    return ~crc;
}
