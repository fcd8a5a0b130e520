/* The version of this build. */
#ifndef BASE_VERSION_H
#define BASE_VERSION_H

#define VERSION_MAX 48

/* "0.1.0+412.1215477": the release, the number of commits, and the commit. */
extern const char version_text[];

#endif
