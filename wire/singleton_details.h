/* What a singleton's supervisor reports about its host, and what its node
 * answers. The details follow the text of SUPERVISOR, SUPERVISOR_STATE and
 * EXTENSION_SINGLETON. FORMATS.md has the layout. Pure. */
#ifndef WIRE_SINGLETON_DETAILS_H
#define WIRE_SINGLETON_DETAILS_H

#include "base/application_files.h"
#include "base/buf.h"
#include "base/forward_ports.h"

/* A problem makes the verdict `degraded`, but does not move the role. */
enum singleton_problem : uint8_t {
    SINGLETON_PROBLEM_FORWARD,
    SINGLETON_PROBLEM_FILES_SKIPPED,
    SINGLETON_PROBLEM_FILES_FAILED,
    SINGLETON_PROBLEM_FILES_LAGGING,
    SINGLETON_PROBLEM_FILES_SAVED, /* This one is only a warning. */
    SINGLETON_PROBLEM_APPLICATION, /* A unit or the check fails. */
    SINGLETON_PROBLEMS
};

#define SINGLETON_PROBLEM_BYTES 384u
#define SINGLETON_FAILURE_BYTES 64u
#define SINGLETON_HOLDER_BYTES 128u
/* A start has failed if the program exits by itself within this time. */
#define SINGLETON_STABLE_US 45000000u

/* What a companion, or a supervisor with -check, says about its application. */
struct application_report {
    char name[APPLICATION_NAME_MAX + 1]; /* It is "" without a companion. */
    enum application_state state;
    /* These are digests of the flags that hosts must share, and of the names of
     * all units. They are 0 without a companion. */
    uint32_t placement, units;
    bool takes_requests; /* A load balancer should use this host. */
    bool needs_no_role;  /* All units run on all hosts. */
    bool is_job;         /* No unit of it runs permanently. */
    bool is_server;      /* -check or -forward says that it has clients. */
    /* The singleton works on this host. In the answer, it works on the host
     * that has the role. */
    bool works;
    /* In the answer, a long write transaction makes progress on this host. */
    bool migrating;
};

#define APPLICATION_VERSIONS 4
#define DRILL_LOG_BYTES 640u

/* What a host remembers about its application. A *version* is a digest of the
 * units and their main programs, or of the images, and 0 is none. The times are
 * seconds since 1970. */
struct application_history {
    /* The installed version comes first, and then those that it has replaced.
     */
    uint32_t versions[APPLICATION_VERSIONS];
    uint64_t installed_s; /* The installed version was first seen then. */
    uint64_t worked_s;    /* The application last worked here then; or 0. */
    uint32_t worked_version;
    bool has_failed; /* The singleton did not work at its last start here. */
};

/* A host's answer to marmot drill, which identifies a request by a token. */
struct drill_result {
    uint64_t token; /* The host was inspected after this request; or 0. */
    bool failed;    /* Its test commit has failed. */
    /* The output of that test, or else the application's last log lines. */
    char log[DRILL_LOG_BYTES];
};

/* What a companion has observed on its host. */
struct application_observations {
    bool present;    /* It is false without a companion. */
    bool has_images; /* The application runs in containers. */
    bool
        confirmed; /* It has worked here for several seconds, and still does. */
    bool uses_database; /* It was seen to use a replicated database. */
    struct application_history history;
    /* A drill on the sender's host has this token. In the answer, a drill on
     * any host has it. */
    uint64_t drill_token;
    struct drill_result drill;
    /* A digest of the port and path of a singleton's -check; or 0. */
    uint32_t check;
};

struct singleton_details {
    /* A supervisor listens here for -forward. In the node's answer, this is the
     * endpoint of the active instance if that runs on another host. */
    struct endpoint forward;
    bool starting; /* The program has not accepted a connection yet. */
    /* In the answer: the holder should renew with a short lease. */
    bool short_lease;
    /* The supervisor has this many -files, at most 31. In the answer, it needs
     * this many to take the role. */
    uint8_t directories;
    uint64_t failed; /* The start of this generation has failed; or 0. */
    char failure[SINGLETON_FAILURE_BYTES]; /* "exited with status 1 ..." */
    /* The last instance on this host left these unreplicated files. */
    char local_files[SINGLETON_PROBLEM_BYTES];
    /* Each has a cause and a remedy while the problem lasts, or is "". */
    char problems[SINGLETON_PROBLEMS][SINGLETON_PROBLEM_BYTES];
    struct application_report application;
    /* In the answer, this names the holder for people: "node 2 (db2)". */
    char holder[SINGLETON_HOLDER_BYTES];
    struct application_observations observed;
    /* The encoder writes its own version_release(). The decoder gives 0 if it
     * cannot tell, as for release 1.3.0. */
    uint32_t release;
};

/* Appends the details, which begin with a zero byte. Returns out->err. */
int singleton_details_encode(const struct singleton_details *d,
                             struct buf *out);

/* Decodes what follows the first zero byte of `text`. Returns false and zeroes
 * *out if the details are absent or invalid. */
bool singleton_details_decode(const void *text, size_t len,
                              struct singleton_details *out);

#endif
