/* Which system calls of a program are stopped, to be answered by marmot run.
 *
 * The filter stops the calls that open a file for writing, or that rename or
 * delete one. The files of managed databases get descriptor numbers from
 * reserved ranges, and the filter also stops locks, writes and syncs on those
 * numbers. It stops sleeps that may be a busy handler's (run/sleep_call.h),
 * and the sigaction() of a static program (run/handlers.h). All other calls
 * pass. */
#ifndef SHIM_FILTER_H
#define SHIM_FILTER_H

enum region { REGION_MAIN, REGION_SHM, REGION_WAL, REGION_LIFE, REGIONS };

/* The high band is below the hard limit of descriptors, far from a server's
 * sockets. The low band serves programs that keep their soft limit. The two are
 * equal or do not overlap. */
enum band { BAND_HIGH, BAND_LOW, BANDS };

/* In band b, region r has the numbers first[b][r] to first[b][r + 1] - 1. */
struct regions {
    int first[BANDS][REGIONS + 1];
};

/* A call with this sixth argument passes, because the library has decided it.
 */
#define NAMES_OWN_CALL 0x6d61726du

/* All reserved descriptor numbers are below this limit. */
#define NUMBERS_MAX 65536

/* Chooses the regions from the process's descriptor limits. Returns false if
 * the limits are too low. */
bool filter_regions(struct regions *r);

/* Returns the bounds of the regions in the band that has the number `fd`. */
static inline const int *filter_band_of(const struct regions *r, int fd)
{
    return r->first[fd >= r->first[BAND_HIGH][0] ? BAND_HIGH : BAND_LOW];
}

/* Installs the filter for this thread and its descendants. With `all_locks`, it
 * also stops locks on other descriptors. With `all_files`, it also stops the
 * opens for writing, renames and deletes that need no decision. Returns the
 * descriptor that receives the stopped calls, or -errno. */
int filter_install(const struct regions *r, bool all_locks, bool all_files);

#endif
