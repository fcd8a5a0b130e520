/* The messages between a singleton's supervisor and its mirror process.
 *
 * Both belong to one installation, so the structs travel unencoded through a
 * SOCK_SEQPACKET socket. Each message has the sender's whole state, so only the
 * newest one counts. */
#ifndef HOSTING_CONTRACT_MIRROR_CONTROL_H
#define HOSTING_CONTRACT_MIRROR_CONTROL_H

#include <stdint.h>

#include "base/application_files.h"
#include "wire/singleton.h"

/* The supervisor executes its own program with this argv[0], and with the
 * socket as the standard input. */
#define MIRROR_PROCESS_NAME "marmot-mirror"

#define MIRROR_FLAG_FILES "-files"
#define MIRROR_APPLICATION_ID 0x4d524d46 /* "MRMF" */
#define MIRROR_APPLICATION_ID_OFFSET 68
#define MIRROR_TEXT_BYTES 384

enum mirror_phase {
    MIRROR_STANDBY,
    MIRROR_STARTING, /* The program waits until the directories are current. */
    MIRROR_RUNNING,
    MIRROR_STOPPING /* The program has exited, and the role is still held. */
};

struct mirror_request {
    enum mirror_phase phase;
    bool crashed; /* The program of `run` had no chance to finish its files. */
    bool has_tickets; /* It is always set. */
    bool hands_over;  /* The program has exited for a switchover. */
    uint64_t run;     /* The supervisor counts its starts of the program. */
    int32_t program;  /* This is the pid of its main process, or 0. */
    struct singleton_instance instance; /* It is constant during a run. */
    uint64_t generation;
    uint64_t lease_end_us; /* This is a time of clock_boot_us(). */
};

struct mirror_report {
    /* The report answers the request with this phase and run. */
    enum mirror_phase phase;
    uint64_t run;
    /* Depending on the phase, the host may take the role, start the program or
     * release the role. */
    bool ready;
    bool lacks_space; /* The role should move to a host with more space. */
    bool remounted;   /* The running program has lost its files. */
    bool incomplete;  /* The mirror lacks the content of some file. */
    /* Each text is empty, or has a problem and its remedy. */
    char skipped[MIRROR_TEXT_BYTES];
    char failed[MIRROR_TEXT_BYTES];
    char lagging[MIRROR_TEXT_BYTES];
    char saved[MIRROR_TEXT_BYTES];
};

#endif
