/* In which order the program's own SQLite writes the parts of a WAL frame. */
#ifndef VFS_GUEST_ORDER_H
#define VFS_GUEST_ORDER_H

#include <stdbool.h>

#include "vfs/capture/guest_capture.h"

/* Known of the releases that were looked at; any other one is tried out, for
 * which SQLite must not be in the middle of opening a file. */
void guest_order_find(void);

/* False: it writes in another way, and nothing can be captured. */
bool guest_order_known(void);
enum capture_order guest_order(void);

#endif
