/* Recognizes our file handles by one of their methods. That method calls only
 * the base VFS, so the code that guest_file.c calls can use this file too. */
#include "vfs/client/guest_file.h"

int guest_file_sector_size(sqlite3_file *file)
{
    sqlite3_file *real = ((struct guest_file *)file)->real;

    return real->pMethods->xSectorSize(real);
}

struct guest_db *guest_file_db(sqlite3_file *file)
{
    if (file == NULL || file->pMethods == NULL ||
        file->pMethods->xSectorSize != guest_file_sector_size) {
        return NULL;
    }
    return ((struct guest_file *)file)->db;
}
