/* The node's way to the volumes of containers. A function that returns false
 * has printed the reason.
 *
 * A volume is usually below a directory that only root may enter, and its path
 * can differ between hosts. A bind mount therefore shows each volume that an
 * application needs at a *mount point* in VOLUMES_DIRECTORY. That is named
 * after the application and the volume's path in the container. If an earlier
 * service has another connected volume there, the name has the service too. */
#ifndef CLI_HOSTING_UNITS_VOLUMES_H
#define CLI_HOSTING_UNITS_VOLUMES_H

#include "cli/hosting/units/container.h"
#include "hosting/mirror/owners.h"

#define VOLUMES_DIRECTORY OWNERS_VOLUMES

struct volumes {
    const char *application;
    const struct account *node;
    const struct container *containers; /* They have been inspected. */
    struct strings sources; /* These directories are the connected volumes. */
    struct strings points;  /* volumes_translate() has used these. */
    struct strings paths, texts; /* These mount units keep the mounts. */
};

/* Adds the volume that has `path` to v->sources, if there is one. */
void volumes_note(struct volumes *v, const char *path);

/* The same for the volume of the mount unit in `file`, if it is one. */
void volumes_note_unit(struct volumes *v, const char *file);

/* Finds `path` in the volumes, as a container or this host sees it, and mounts
 * that volume. Sets *out to the path at the mount point, or to NULL if no
 * volume has the path. */
bool volumes_translate(struct volumes *v, const char *path, const char **out);

/* Gives the empty volumes to the node's user again. Docker gives such a volume
 * the owner of the image's directory whenever it creates a container. */
bool volumes_adopt_empty(const struct volumes *v);

/* Returns the path at which `c` can write the translated `path`, or NULL. */
const char *volumes_path_inside(const struct container *c, const char *path);

/* Lets only root and `node` reach the application's mount points, if it has
 * any. */
bool volumes_close(const char *application, const struct account *node);

/* Unmounts each volume that has no mount unit. */
void volumes_prune(void);

#endif
