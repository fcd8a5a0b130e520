/* Writing a WAL back and starting it over, as far as readers let it. Header
 * only. */
#ifndef TESTS_VFS_WRITE_BACK_H
#define TESTS_VFS_WRITE_BACK_H

#include "base/err.h"
#include "vfs/file/apply.h"

static inline int write_back(struct apply *a)
{
    int err = apply_checkpoint(a);

    if (err == 0) {
        err = apply_start_over(a);
    }
    return err == ERR_BUSY ? 0 : err;
}

#endif
