/* Names in -db-dir: a decoded name stays inside the directory, and an encoded
 * file name is a valid database name that leads back to the file. */
#include <string.h>

#include "tests/fuzz/fuzz.h"
#include "vfs/file/folder_names.h"
#include "wire/ids.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char text[FOLDER_FILE_BYTES] = "", file[FOLDER_FILE_BYTES];
    char name[DB_NAME_MAX + 1];

    memcpy(text, data, size < sizeof text ? size : sizeof text - 1);
    if (folder_names_decode(text, file)) {
        CHECK(file[0] != '/' && strncmp(file, "../", 3) != 0);
        CHECK(strstr(file, "/../") == NULL);
    }
    if (folder_names_classify(text) == FOLDER_FILE_DATABASE) {
        folder_names_encode(text, name);
        CHECK(db_name_valid(name));
        CHECK(folder_names_decode(name, file) ? strcmp(file, text) == 0
                                              : folder_names_is_hashed(name));
    }
    return 0;
}
