/* The system's headers that most files read. Tests and builds with a sanitizer
 * or -O0 get them precompiled, which spares a quarter of their time; the
 * products are built without, so a missing include shows. */
#include <errno.h>
#include <inttypes.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uv.h>
