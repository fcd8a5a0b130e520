/* Judges the *samples* of the files that an application has written
 * (node/hosting/stored_files.h): which of them do other hosts not get, and
 * which directory would have to be mirrored? It changes nothing. Results last
 * until the command exits. */
#ifndef CLI_HOSTING_UNITS_STORED_SAMPLES_H
#define CLI_HOSTING_UNITS_STORED_SAMPLES_H

#include "cli/hosting/units/service.h"
#include "hosting/companion/application.h"

/* The paths are as the services see them. */
struct stored_places {
    /* Each directory has one sample in `files`, which is the evidence. */
    struct strings directories, files;
    /* These samples lie beside code, so no directory can be mirrored. */
    struct strings beside_code;
    /* These may still be temporary, and have not counted. */
    struct strings young;
    /* This is a connected path, as an argument of marmot connect. */
    const char *connected;
};

/* Returns the samples that the selected node has recorded, or only those of
 * the units that need the role. */
struct strings stored_samples_read(bool of_role);

/* The samples in `known` are from an earlier call, and are never young. */
struct stored_places stored_samples_judge(const struct application *a,
                                          const struct service *services,
                                          unsigned count,
                                          const struct strings *known,
                                          const struct strings *samples);

/* Finds the symbolic links that lie beside a database or lead out of the
 * mirrored directories, because no search or mirror follows a link. `files` has
 * the links. */
struct stored_places stored_samples_of_links(const struct application *a,
                                             const struct service *services,
                                             unsigned count);

#endif
