/* A whole cluster in one process, under a virtual clock, network and disk.
 *
 * The nodes run the product's code: consensus/ above its store and transport,
 * replication/, node/ and vfs/file/. The link replaces what is beneath them:
 * libuv (loop.c), the Raft store (disk.c), the transport (net.c), the file
 * system (fs.h) and the sockets of sessions (session.c). Everything that
 * happens is an event at a virtual time, drawn from one seed, so a seed always
 * gives the same events in the same order.
 *
 * check.c looks at every step and stops a run at the first violation. */
#ifndef TESTS_CLUSTER_SIM_H
#define TESTS_CLUSTER_SIM_H

#include <raft.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <uv.h>

#include "consensus/groups.h"
#include "consensus/store/store.h"
#include "node/cluster/roster.h"
#include "node/core/catalog.h"
#include "node/node.h"
#include "tests/sim/exemptions.h"
#include "tests/sim/file.h"
#include "vfs/shared/slot_word.h"

#define SIM_NODES_MAX 8
#ifndef SIM_SHARDS /* tests/sim/scale/ has more. */
#define SIM_SHARDS 2
#endif
/* Each node has two sessions for each database, and some runs add more. */
#define SIM_GUESTS_MIN (2 * SIM_DBS)
#define SIM_EXTRA_WRITERS_MAX 8
#define SIM_TIMERS 24
#define SIM_CLOSING_MAX 32

#define MS 1000ull
#define SECOND 1000000ull

struct sim;
struct sim_node;
struct guest;
struct supervisor;
struct tool;

/* ---- the plan of a run --------------------------------------------------- */

/* Mistakes that a run may make on purpose: the checks must notice. */
enum sim_mutant {
    MUTANT_NONE,
    MUTANT_BLIND_SWAP,   /* the state machine accepts whatever the base is */
    MUTANT_EARLY_ACK,    /* the disk calls writes durable before they are */
    MUTANT_LOST_VOTE,    /* votes are forgotten by a crash */
    MUTANT_NO_FENCE,     /* who asks what became of a commit hears: nothing */
    MUTANT_NO_DOUBT,     /* A new lease holder never fences the previous one. */
    MUTANT_NO_HISTORY,   /* Outcomes come from the token ring alone. */
    MUTANT_READ_FROZEN,  /* A strict read trusts a database that is moving. */
    MUTANT_SAY_FAILED,   /* an unknown outcome is told as a failure */
    MUTANT_UNREAD_LOG,   /* turns are granted before the log has been read */
    MUTANT_NO_SYNC,      /* files are called durable without a sync */
    MUTANT_NO_SETTLE,    /* snapshots do not wait for the files */
    MUTANT_NO_NOTE,      /* nobody writes down where a file stands */
    MUTANT_NO_HANDOVER,  /* who stops leaves its groups without a leader */
    MUTANT_ANY_STORE,    /* a store that is not the member's is welcome */
    MUTANT_EARLY_VOTER,  /* who joins votes before it has the log */
    MUTANT_HASTY_CHANGE, /* members change before the leader's term begins */
    MUTANT_STRAY_VOTE,   /* once somebody was removed, a vote counts for all */
    MUTANT_NOT_TOLD,     /* nobody tells who belongs to the cluster */
    MUTANT_OLD_LIST,     /* members change by a registry of long ago */
    MUTANT_LET_GO,       /* who leaves takes with it what only it has */
    MUTANT_NOT_WOKEN,    /* A fact does not wake its database. */
    MUTANT_PATIENCE,     /* who leads waits for its disk, however long */
    MUTANT_OLD_DROP,     /* a drop is about whatever has the name today */
    MUTANT_MAJORITY,     /* of old copies, a majority is enough */
    MUTANT_NO_FLOOR,     /* then a majority elects whom it likes */
    MUTANT_OLD_TICKET,   /* a turn in a chain is taken after it was withdrawn */
    MUTANT_NO_OVERLAY,   /* who is chained reads the file alone */
    MUTANT_CATALOG_NAME, /* a command ignores that the name has changed */
    MUTANT_CATALOG_POSITION, /* a replacement ignores newer commits */
    MUTANT_CATALOG_RELEASE,  /* a late enrollment revives a dropped name */
    MUTANT_CATALOG_ONCE,     /* a repeated command is decided again */
    MUTANT_CORRUPT_IS_TORN,  /* Corruption is taken for a torn tail. */
    MUTANT_CORRUPT_VOTES,    /* A node with a corrupt log votes. */
    MUTANT_CORRUPT_STANDS, /* A node with a corrupt log stands for election. */
    MUTANT_CORRUPT_OLD_TERM, /* A corrupt log keeps the term that is left. */
    MUTANT_EARLY_REPAIR,     /* Hearing a leader counts as the repair. */
    MUTANT_EARLY_RESULT,     /* A chained session does not hold a result. */
    MUTANT_UNSYNCED_REPORT,  /* a file is reported before it is synced */
    MUTANT_ONE_FILE,     /* a host compacts once its own file has the entries */
    MUTANT_SILENT_BOUND, /* the log passes its bound without a warning */
    MUTANT_NO_VISIBILITY,  /* A commit waits for no other copy. */
    MUTANT_READ_UNPROVED,  /* A leader answers strict reads without proof. */
    MUTANT_EARLY_ANNOUNCE, /* The leader announces an unsynced entry. */
    MUTANT_NO_BOUND,       /* A returned commit is not waited for. */
    MUTANT_EARLY_PASS, /* A turn is passed before its last page is stored. */
    /* mutants_files.c has the following ones. */
    MUTANT_DROPPED_IN_TWO,    /* A dropped file is saved without its WAL. */
    MUTANT_FORGET_FIRST,      /* A drop removes the member file first. */
    MUTANT_FETCHED_STAYS,     /* A drop leaves a file that has just arrived. */
    MUTANT_ENROLL_UNSYNCED,   /* A file is enrolled before it is synced. */
    MUTANT_HIDDEN_OVERWRITE,  /* The WAL hides that the file was overwritten. */
    MUTANT_IDENTITY_BY_PATH,  /* An open trusts the paths that it finds last. */
    MUTANT_ABSENT_IS_DROPPED, /* A forgotten departure counts as a drop. */
    /* switch_fence.c has the following ones. */
    MUTANT_NO_EPOCHS,       /* A singleton's commits have no stamps. */
    MUTANT_NO_RAISE,        /* A successor starts without raising the epochs. */
    MUTANT_STAMP_UNREAD,    /* A node stamps without reading the role again. */
    MUTANT_NO_FORMER_NAMES, /* See mutants_names.c. */
    MUTANT_NO_FILES_WAIT,   /* See mirror.c. */
    /* These concern followers (followers.h). */
    MUTANT_SERVE_UNCONFIRMED, /* A source answers before it has confirmed. */
    MUTANT_NO_TENURES,        /* A source compares only a token's name. */
    MUTANT_ANY_NAME,          /* Every token grants every database. */
    MUTANT_NO_PROOFS,         /* A follower ignores its saved state. */
    MUTANT_KEEP_ORPHANS,      /* A follower deletes no copy. */
    MUTANT_NEVER_BEHIND,      /* A follower's age ignores its files. */
    MUTANT_COPY_UNSYNCED,     /* A follower's syncs have no effect. */
    /* switch_large.c has the following ones. */
    MUTANT_PARTS_ON_ONE_DISK,   /* A proposer waits for no other parts file. */
    MUTANT_PARTS_DELETED_EARLY, /* A node waits for no other database file. */
};

struct sim_plan {
    uint64_t seed;
    unsigned voters, replicas; /* at the beginning */
    unsigned spares;           /* that may join later */
    bool members;              /* they come and go */
    bool names;                /* databases are dropped, and made again */
    bool files;     /* Programs and disks change the database files. */
    bool pauses;    /* Jobs pause between two file system calls. */
    bool far_names; /* new names may belong to another group */
    bool churn;     /* The operator moves a database at each of its turns. */
    bool only_absences; /* No drop and no other fault interrupts the churn. */
    bool print;         /* the trace, to stdout */
    bool crowded;       /* most sessions write one database, in chains */
    bool bursts;  /* In turn, the sessions of each node write without rest. */
    bool readers; /* some sessions seldom write, and hardly rest */
    bool quiet;   /* no guests and no faults by themselves: a directed run */
    /* Programs run checkpoints and leave new pages unwritten. Unless `members`
     * is set, nodes are also demoted and promoted. */
    bool checkpoints;
    bool singleton; /* Some sessions belong to a singleton (singleton.h). */
    bool mirror;    /* That singleton has mirrored files. */
    bool followers; /* Followers and relays copy the databases (followers.h). */
    bool large; /* Every transaction with parts, and every import, is large. */
    /* A crowded run has this many more writers on each node than its four. */
    unsigned extra_writers;
    enum sim_mutant mutant;
    enum exemption denied; /* The checks may not use this exemption. */
    unsigned off;          /* rules of the core that are off (switch_rules.c) */
    uint64_t operator_pause_us; /* The operator acts at least this often. */
    uint64_t faults_us;         /* how long faults happen */
    /* What a log is shortened to; 0: never. As in struct groups_options. */
    unsigned log_entries_keep;
    uint64_t log_bytes_keep;
    uint64_t absent_log_bytes; /* 0 stands for a bound that is never passed. */
    uint64_t image_rate;       /* As -image-rate; 0 stands for no limit. */
    bool refuse_single_copy;   /* As -single-copy refuse, and else as warn. */
    /* Sessions make small transactions when asked to, and never stall. */
    bool steady;
    bool witness;         /* The last voter hosts no database. */
    bool write_through;   /* Replicas accept writes. */
    unsigned never_leads; /* These nodes have -lead never; a mask. */
};

enum file_fault {
    FAULT_DELETE,
    FAULT_REPLACE,
    FAULT_OVERWRITE,
    FAULT_CHMOD,
    FAULT_CORRUPT,
    FAULT_IMPORT,
    FAULT_DISK_FULL,
    FAULT_READER,
    FILE_FAULTS
};

enum follower_count {
    COUNT_ENTRIES,
    COUNT_RANGES,
    COUNT_RELAYED, /* A relay has sent an entry or a range. */
    COUNT_DEPARTURES,
    COUNT_RENAMES,      /* A database has another name or path. */
    COUNT_REPLACEMENTS, /* A path has the copy of another database. */
    COUNT_OVERFLOWS,    /* A link has fallen out of the history. */
    COUNT_REVOCATIONS,
    COUNT_ENDINGS,
    COUNT_KILLS,
    COUNT_POWER_CUTS,
    COUNT_STOPS,
    COUNT_SAVES,
    COUNT_CONVERGED, /* A copy was required at the end, and was there. */
    FOLLOWER_COUNTS
};

struct sim_report {
    uint64_t hash; /* of the trace */
    uint64_t events, end_us;
    uint64_t commits, conflicts, failures, unknown, unknown_accepted;
    uint64_t kills, power_cuts, disk_failures, stops, refusals, partitions,
        one_ways, breaks;
    uint64_t moments, transfers, elections, stalls, hangs, lost, duplicated,
        guests_killed;
    uint64_t changes, joins, removals, wipes, moves;
    uint64_t images, entries, rereads, retaken, resumed, chained;
    uint64_t large;    /* These commits had a parts file. */
    uint64_t direct;   /* These commits went through the chain buffer. */
    uint64_t reserved; /* Sessions reserved these turns by themselves. */
    uint64_t ahead;    /* A chain was at most this far ahead of its file. */
    /* snapshots taken and received, as stored; images for files that were too
     * old for their log; files kept aside; syncs of files */
    uint64_t snapshots, installs, catchups, asides, syncs;
    /* databases; and files of theirs */
    uint64_t drops, put_aside, attached, detached, renames;
    uint64_t file_faults[FILE_FAULTS], imports, backups;
    uint64_t pauses; /* So many jobs have paused between two calls. */
    uint64_t local_locks, truncations, unwritten, role_changes;
    /* The starts of the singleton, its commits, and the rejected stamps. */
    uint64_t instances, instance_commits, stale;
    uint64_t uploads; /* So many of its proposals had a mirror. */
    uint64_t followers[FOLLOWER_COUNTS];
    uint64_t exempted[EXEMPTIONS];
    bool violated;
    char why[512];
};

/* ---- clock.c: events, chance, trace -------------------------------------- */

struct sim_event {
    uint64_t at_us, sequence;
    void (*run)(struct sim *s, void *data);
    void *data;
};

/* After `delay_us`, call `run`. Returns `size` zeroed bytes for the caller to
 * fill, which `run` gets, borrowed. */
void *sim_after(struct sim *s, uint64_t delay_us,
                void (*run)(struct sim *s, void *data), size_t size);
/* The next event; false when there is none, or none until `until_us`. */
bool sim_step(struct sim *s, uint64_t until_us);
void sim_events_free(struct sim *s);

/* 0 .. below-1 */
uint64_t draw(struct sim *s, uint64_t below);
uint64_t draw_between(struct sim *s, uint64_t low, uint64_t high);
/* True `of` times in `in`. */
bool chance(struct sim *s, uint64_t of, uint64_t in);
void draw_bytes(struct sim *s, void *out, size_t len);

void trace(struct sim *s, uint64_t node, const char *what, uint64_t a,
           uint64_t b, uint64_t c);
/* Stops the run. Only the first one is kept. */
void violation(struct sim *s, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* ---- disk.c -------------------------------------------------------------- */

struct disk_entry {
    uint64_t term;
    unsigned short type;
    size_t len;
    uint8_t *bytes;
};

struct disk_group {
    uint64_t term, vote;
    struct store_snapshot snapshot;
    uint64_t first; /* index of the first entry */
    uint64_t owed; /* A repair must restore the committed entries up to here. */
    struct disk_entry *entries;
    size_t n, cap;
};

struct disk_note {
    uint8_t bytes[256];
    size_t len;
};

/* What survives a crash. */
struct disk {
    bool exists;
    struct store_identity id;
    struct store_peer peers[SIM_NODES_MAX];
    unsigned n_peers;
    struct disk_note notes[3]; /* disk_note() finds them by key. */
    bool has_roster;
    struct roster roster; /* the file members */
    struct disk_group groups[SIM_SHARDS];
    struct directory files; /* The other files of the Raft directory. */
    /* of the node's disk as it behaves now */
    uint64_t low_us, high_us;
    uint64_t stalled_until_us, full_until_us;
    unsigned at_once; /* of 100 transactions, made inside store_submit */
    bool stopped;     /* nothing is written until it is set free */
};

struct disk_note *disk_note(struct disk *d, const char *key);
/* The node dies now. What is being written survives or not, what waits does
 * not. The store of the dead node goes on swallowing writes. */
void disk_crash(struct sim_node *n);
/* The next write fails. */
void disk_fail(struct sim_node *n);
/* A stopped disk goes on. */
void disk_resume(struct sim_node *n);
/* Index of the group's last snapshot, stored or on its way. */
uint64_t disk_snapshot_index(const struct sim_node *n, unsigned group);
/* Another one takes its place. */
void disk_wipe(struct sim_node *n);
void disk_free(struct disk *d);
/* A backup; to be freed. */
struct disk disk_copy(const struct disk *d);

/* ---- net.c --------------------------------------------------------------- */

/* A bottleneck with a queue of any length. Only orderly networks have them. */
struct rate {
    uint64_t bytes_per_s; /* 0 means no limit. */
    uint64_t free_us;     /* It is busy until then. */
};

/* One direction between two nodes. */
struct wire {
    struct rate rate;
    bool blocked;
    uint64_t last_us;  /* when the last packet arrives: FIFO */
    struct list held;  /* packets in a direction that is blocked */
    uint64_t delay_us; /* Every packet takes this much longer. */
};

struct net {
    struct wire wires[SIM_NODES_MAX][SIM_NODES_MAX];    /* from, to */
    uint64_t connections[SIM_NODES_MAX][SIM_NODES_MAX]; /* number; low, high */
    uint64_t next_connection;
    struct rate uplinks[SIM_NODES_MAX]; /* All wires from a node share one. */
    uint64_t longest_wait_us;           /* of any packet, in those queues */
    /* how it behaves */
    bool orderly; /* as TCP: nothing is lost, doubled or overtaken */
    uint64_t low_us, high_us;
    unsigned lose, duplicate, delay; /* of 1000 packets */
    /* Forwarded proposals take this much longer, unless the net is orderly. */
    uint64_t proposal_delay_us;
    /* What a directed run lets through; NULL: all. */
    bool (*gate)(struct sim *s, unsigned from, unsigned to,
                 const struct packet *p);
};

void net_init(struct sim *s);
void net_block(struct sim *s, unsigned from, unsigned to, bool blocked);
/* Delays all packets to and from `node` by `one_way_us`. */
void net_distance(struct sim *s, unsigned node, uint64_t one_way_us);
/* The connection between two nodes breaks. */
void net_break(struct sim *s, unsigned a, unsigned b);
/* All connections of a node that died. */
void net_crash(struct sim_node *n);
/* `from` dials `to`, which belongs to another simulated world. Returns true if
 * each accepts the other's hello. No connection follows. */
bool net_dial_across(struct sim_node *from, struct sim_node *to);
void net_free(struct sim *s);

/* ---- tell.c: in words, when the trace is printed ------------------------- */

void tell_packet(struct sim *s, unsigned from, unsigned to, bool lost,
                 const struct packet *p);

/* ---- node.c -------------------------------------------------------------- */

struct sim_timer {
    uv_timer_t *handle;
    uv_timer_cb cb;
    uint64_t repeat_us, generation;
    bool active;
};

struct sim_node {
    struct node node; /* the product's */
    struct sim *sim;
    unsigned number; /* 0, 1, ...; its id is one more */
    /* A follower's host is not in sim->nodes, and has no `files` or guests. */
    bool is_follower;
    bool replica, alive, dying, stopped;
    bool witness;           /* It votes and hosts no database. */
    bool ended;             /* its loop, in an orderly stop */
    bool founds_as_replica; /* and that is what the founders' flags say */
    bool out;               /* nobody starts it */
    bool joins, asking;     /* it is started with -join; it asks */
    unsigned moves;         /* how often it has changed its address */
    struct join_answer answer;
    bool mute;     /* dead already: nothing leaves it any more */
    uint64_t life; /* counts starts: events of an earlier life are void */
    struct disk disk;
    struct directory data;       /* The directory of its databases. */
    uint64_t data_full_until_us; /* No file can grow there until then. */
    unsigned failing_sync; /* The Nth next sync there fails; 0 means none. */
    /* Its jobs pause once, before their Nth next call; 0 means never. */
    unsigned pause_in;
    uint64_t pause_us; /* That pause lasts this long. */
    struct file files[SIM_DBS];
    struct slot_page slots[SIM_DBS]; /* mapped by node and sessions */
    struct option_db flags[SIM_DBS]; /* that it is started with */
    struct guest *guests[SIM_GUESTS_MIN + SIM_EXTRA_WRITERS_MAX];
    struct supervisor *supervisor;         /* It may be NULL. */
    uint64_t leads[SIM_SHARDS];            /* term, or 0 */
    uint64_t applied[SIM_SHARDS];          /* index; in this life */
    struct uuid kept[SIM_SHARDS][SIM_DBS]; /* when a snapshot was taken */
    struct sim_work *work;                 /* outstanding uv_queue_work */
    /* this life's */
    const struct transport_options *transport_options;
    struct groups_options hooks; /* as events.c filled them */
    struct tool *tool; /* This is a backup or a verification, or NULL. */
    struct store *store;
    struct transport *transport;
    uv_loop_t loop;
    struct sim_timer timers[SIM_TIMERS];
    uv_idle_t *idle; /* NULL: it does not run */
    uv_prepare_t *prepare;
    uv_check_t *check;
    uv_fs_event_t *fs_event; /* It watches the directory, or is NULL. */
    uv_handle_t *closing[SIM_CLOSING_MAX];
    uv_close_cb closing_cb[SIM_CLOSING_MAX];
    unsigned n_closing;
    bool turn_queued, turning;
    bool exits;    /* It has reported a fatal error. */
    bool may_exit; /* A fault of this life justifies that. */
};

/* What a node keeps at a place; NULL: nothing. */
struct database *node_db(const struct sim_node *n, unsigned place);
unsigned place_of(const struct database *db);
bool node_is_ready(const struct sim_node *n, unsigned place);

/* Returns true if it is ready, lacks no parts, and no fault has changed it. */
bool node_has_copy(const struct sim_node *n, unsigned place);

/* Unless it is out. */
void node_start(struct sim_node *n);
/* It knows whom to connect to. */
void node_boot(struct sim_node *n);
void node_start_after(struct sim_node *n, uint64_t us);
/* Dies without a word; `power`: what was not synced is lost, too. */
void node_kill(struct sim_node *n, bool power);
/* The end of an orderly stop. */
void node_end(struct sim_node *n);
/* Does it take sessions? */
bool node_listens(const struct sim_node *n);
/* Something happened: its loop goes round soon. */
void node_turn_soon(struct sim_node *n);
struct sim_node *sim_node_of(struct node *n);
struct sim_node *sim_node_id(struct sim *s, uint64_t id);
struct core *sim_core(struct sim_node *n, unsigned group);

/* ---- members.c ----------------------------------------------------------- */

/* Must it be taken into the cluster before it starts? */
bool members_must_ask(const struct sim_node *n);
void members_ask(struct sim_node *n);
/* It dies while it asks. */
void members_give_up(struct sim_node *n);
/* Where it is now: ADDRESS_MAX bytes. */
void members_address(const struct sim_node *n, char *out);
/* The options that say who the others are. */
void members_fill(const struct sim_node *n, struct options *o);

/* ---- orderly.c ----------------------------------------------------------- */

/* SIGTERM; it starts again `again_us` after its end. */
void node_stop(struct sim_node *n, uint64_t again_us);

/* ---- loop.c -------------------------------------------------------------- */

struct sim_node *loop_node(const uv_loop_t *loop);
/* One turn of a node's loop. */
void loop_turn(struct sim_node *n);
/* Finishes the jobs of a dead node, whose writes all fail. */
void loop_end_work(struct sim_node *n);

/* ---- guest.c ------------------------------------------------------------- */

void guests_init(struct sim_node *n);
/* The node is gone: every session sees its socket close. */
void guests_eof(struct sim_node *n);
/* One writing application is killed, wherever it is. */
void guest_kill(struct guest *g);
/* The same, but it opens the path again immediately. */
void guest_restart(struct guest *g);
/* One more transaction, as soon as the guest is free. */
void guest_ask(struct guest *g);
bool guest_is_idle(const struct guest *g);
uint64_t guest_commits(const struct guest *g);
void guests_free(struct sim_node *n);
void guests_forget_events(struct sim *s);

/* ---- check.c ------------------------------------------------------------- */

struct check;
struct check *check_new(void);
void check_free(struct check *c);

/* An entry is about to be applied on a node, and has been. */
void check_apply(struct sim_node *n, unsigned group, uint64_t index,
                 const void *bytes, size_t len);
void check_applied(struct sim_node *n, unsigned group, uint64_t index);
/* A node's machine has become what a snapshot says. */
void check_restored(struct sim_node *n, unsigned group, uint64_t index);
/* A snapshot is on a node's disk, in place of the entries before it. */
void check_snapshot(struct sim_node *n, unsigned group,
                    const struct store_snapshot *s, bool received);
/* A file is kept aside, since nobody knows what it holds. */
void check_aside(struct sim_node *n, unsigned db);
/* A file is put aside, since its database was dropped. */
void check_put_aside(struct sim_node *n, unsigned db,
                     const struct file_state *content);
/* Returns true if a database of that place has had this state. */
bool check_is_a_state(struct sim *s, unsigned db, const struct file_state *f);
/* A program brings a database that the cluster has not seen. */
void check_brought(struct sim *s, const struct file_state *f);
/* What the cluster calls the database of a place now; "": it is on its way to
 * another group; NULL: there is none. */
const char *check_name(struct sim *s, unsigned db);
/* Which of all that were ever enrolled `db` is; 0: none. */
unsigned check_content(struct sim *s, const struct database *db);
void check_leader(struct sim_node *n, unsigned group, uint64_t term);
/* An entry is written to a node's log, behind one of term `before`. */
void check_written(struct sim_node *n, unsigned group, uint64_t index,
                   uint64_t before, const struct raft_entry *e);
/* A session was granted the slot, or took it again. Its file must show the
 * database at its base, and with it every transaction up to `least`. */
void check_granted(const struct guest *g, uint64_t least);
/* The newest transaction that any session was told to have committed, of what
 * is at a place, which `content` gets. */
uint64_t check_acknowledged(struct sim *s, unsigned db, unsigned *content);
void check_committed(struct sim_node *n, unsigned content,
                     const struct token *t, const struct position *p);
/* What a session has just made visible must be the database at its base. */
void check_published(const struct guest *g);
/* A chained session was told that `p` is committed, and must have seen it. */
void check_chained(const struct guest *g, const struct position *p);
/* Returns true if an import has replaced its database after `txid`. */
bool check_imported_since(const struct guest *g, uint64_t txid);
/* Returns true if the cluster has dropped the database of the session. */
bool check_is_dropped(const struct guest *g);
/* A session was told that its commit surely failed. */
void check_failed(struct sim_node *n, unsigned content, const struct token *t);
/* What a node's machine and file must be, wherever they stand. */
void check_node(struct sim_node *n);
/* Everything is where the log ends. */
bool check_drained(struct sim *s);
/* One line for each thing that check_drained misses. */
void check_explain(struct sim *s);
uint64_t check_txid(struct sim *s, unsigned db);
uint64_t check_entries(struct sim *s);

/* ---- check_disks.c ------------------------------------------------------- */

/* Records how far the node's files are synced. */
void check_disks_observe(struct sim_node *n);

/* ---- check_members.c ----------------------------------------------------- */

/* A node writes a configuration into its log. */
void check_change(struct sim_node *n, unsigned group, uint64_t index,
                  const struct raft_entry *e);
/* After a turn. */
void check_members(struct sim_node *n);
/* A vote is on its disk; 0: for nobody. */
void check_voted(struct sim_node *n, unsigned group, uint64_t term,
                 uint64_t vote);
void check_elected(struct sim_node *n, unsigned group, uint64_t term);
/* Its store is lost. */
void check_wiped(struct sim_node *n);
/* A connection is made: the node will hear what the other says. */
void check_listens(struct sim_node *n, const struct sim_node *peer);
/* As the node that has read most of group 0 has it; NULL: nobody is up. */
const struct registry *check_registry(struct sim *s);
/* Are all groups as the registry says, and nobody leaving? */
bool check_followed(struct sim *s);
/* So many voters should be there. */
unsigned check_voters(struct sim *s);
/* Returns the number of voters in the shard's newest configuration. */
unsigned check_shard_voters(struct sim *s, unsigned group);

/* ---- operator.c ---------------------------------------------------------- */

void operator_begin(struct sim *s);
/* Returns true while a node may be leaving or has lost its store. */
bool operator_changes_members(struct sim *s);
/* Returns true if the node may be demoted at any time. */
bool operator_changes_role(const struct sim_node *n);

/* ---- faults.c, run.c ----------------------------------------------------- */

void faults_begin(struct sim *s);
void faults_end(struct sim *s);
/* Something that must survive has just happened on a node: now and then, and
 * while faults happen, it is followed by one. */
void faults_moment(struct sim_node *n);
/* The same, of something that does not happen often. */
void faults_rare_moment(struct sim_node *n);

struct sim {
    struct sim_plan plan;
    uint64_t now_us, end_us;
    uint64_t spin_us;       /* A loop that waits for a lock has taken this. */
    uint64_t file_versions; /* fs.c numbers inodes and changes with it. */
    uint64_t random;
    struct sim_event *events; /* a heap */
    size_t n_events, cap_events;
    uint64_t next_sequence;
    struct sim_node nodes[SIM_NODES_MAX];
    unsigned n_nodes;
    struct net net;
    struct check *check;
    struct sim_followers *followers; /* It is NULL without followers. */
    bool forges;                     /* leases are forgotten and forged */
    bool unsplit;                    /* No transaction is sent in parts. */
    bool faulty, calm; /* faults happen; guests begin nothing by themselves */
    struct db_times times;
    uint64_t rest_us;    /* between two transactions of a guest, at most */
    uint64_t answer_us;  /* that a guest waits for what became of a commit */
    unsigned wiped;      /* nodes whose store is lost, a mask */
    uint64_t removal_us; /* when one was last asked for */
    unsigned moments;    /* of 1000 are followed by a fault */
    /* of directed runs: nodes whose snapshots wait, a mask; nobody gives images
     */
    unsigned unsettled;
    /* If this is set, each transaction puts these earlier pages back. */
    const struct file_state *undo;
    bool no_images;
    struct sim_report report;
};

/* Returns the number of sessions on each node. */
static inline unsigned guests_count(const struct sim *s)
{
    return SIM_GUESTS_MIN + s->plan.extra_writers;
}

/* A run is one at a time in a process: the switched rules look here. */
extern struct sim *sim_now;

struct sim *sim_new(const struct sim_plan *plan);
void sim_free(struct sim *s);
/* Let virtual time pass; false after a violation. */
bool sim_pass(struct sim *s, uint64_t us);
/* A whole random run. */
struct sim_report sim_run(const struct sim_plan *plan);
/* The plan of a seed: its size, its world. */
struct sim_plan sim_plan_of(uint64_t seed);
/* Makes databases move between groups all the time, with short logs. */
void sim_plan_churn(struct sim_plan *p);
/* Adds followers. In half of the runs, renames also move between shards. */
void sim_plan_followers(struct sim_plan *p);
/* Each copy takes seconds, during which the logs are compacted. */
void sim_plan_slow_copies(struct sim_plan *p);

#endif
