/* Decides when readers without the library must wait at a path that has no
 * content yet (vfs/file/image/image_placeholder.c). */
#ifndef NODE_COPY_RESERVED_PATH_H
#define NODE_COPY_RESERVED_PATH_H

struct database;

/* Reserves the path of `db`, or ends its reservation. */
void reserved_path_step(const struct database *db);

#endif
