/* What the files of the state machine know of each other. */
#ifndef REPLICATION_STATE_MACHINE_INTERNAL_H
#define REPLICATION_STATE_MACHINE_INTERNAL_H

#include "replication/fsm/state_machine.h"
#include "wire/snapshot.h"

struct machine_db *machine_new_db(struct machine *m, const struct uuid *uuid);
void machine_set_name(struct machine *m, struct machine_db *db,
                      const char *name);
void machine_drop_parts(struct list *parts);
void machine_add_holder(struct machine_db *db, uint64_t node);
void machine_apply_cluster(struct machine *m, const struct entry_cluster *e);
/* Free it; nobody is told. */
void machine_forget(struct machine *m, struct machine_db *db);
void machine_enroll(struct machine *m, const struct entry_enroll *e,
                    const char *path);

/* ---- state_machine_catalog.c ---- */
void machine_change(struct machine *m, const struct entry_change *e);
void machine_drop_db(struct machine *m, struct machine_db *db);
void machine_forget_drop(struct machine *m, const struct uuid *stem);
/* Records that no database of this shard has `name` any more. */
void machine_release_name(struct machine *m, const char *name);
/* Completes the verdict of a rename that moved a database to another shard. */
void machine_rename_ended(struct machine *m, bool adopted);

/* ---- state_machine_names.c ---- */
void machine_add_former_name(struct machine *m, const struct former_name *f);
void machine_forget_former_name(struct machine *m, const char *name);
/* Call this before `db` gives up its name for `to`. */
void machine_note_rename(struct machine *m, const struct machine_db *db,
                         const char *to, const struct rename_file *file);

/* ---- state_machine_tenure.c ---- */
/* Returns the tenure that `db` begins with move number `move` of shard `group`.
 * An enrollment counts as move 0. */
uint64_t machine_new_tenure(const struct machine *m, const struct uuid *db,
                            uint32_t group, uint64_t move);
/* As machine_reserved_tenure(), and ends the reservation. Call this whenever a
 * database gets the name. */
uint64_t machine_take_reserved_tenure(struct machine *m, const char *name);
/* Ends the reservations of names that now belong to other shards. */
void machine_end_foreign_tenures(struct machine *m);

/* ---- state_machine_singleton.c ---- */
void machine_singleton(struct machine *m, const struct entry_singleton *e);

/* ---- state_machine_snapshot.c ---- */
void machine_describe(const struct machine_db *db, struct snapshot_db *out);
void machine_become(struct machine *m, struct machine_db *db,
                    const struct snapshot_db *s);

/* ---- state_machine_move.c ---- */
void machine_move(struct machine *m, const struct entry_move *e);
void machine_held(struct machine *m, const struct entry_move *e);
void machine_adopt(struct machine *m, const struct entry_move *e);
void machine_moved(struct machine *m, const struct entry_move *e);
void machine_shards(struct machine *m, const struct entry_shards *e);
bool machine_may_grow(const struct machine *m, uint32_t from, uint32_t to);
/* May a name begin here, and not only go on? */
bool machine_is_home(const struct machine *m, const char *name);

/* As machine_move(), for a rename that also concerns the file. */
void machine_move_file(struct machine *m, const struct entry_move *e,
                       const struct rename_file *file);
/* Returns true if `db` can get the name within this shard. */
bool machine_may_rename(struct machine *m, const struct machine_db *db,
                        const char *name, const struct rename_file *file);

/* An empty path changes nothing. */
void machine_set_path(struct machine *m, struct machine_db *db,
                      const char *path);

#endif
