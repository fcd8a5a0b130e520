/* Faults of database files, the checks that belong to them, and the operator's
 * tools. Random runs choose the faults; a directed run calls them itself. */
#ifndef TESTS_SIM_FILE_FAULTS_H
#define TESTS_SIM_FILE_FAULTS_H

#include "tests/sim/sim.h"

/* `parts` below is a mask of 1 << enum file_part. */
#define FILE_ALL_PARTS ((1u << FILE_PARTS) - 1)

/* ---- file_faults.c ------------------------------------------------------- */

void file_faults_begin(struct sim *s);
void file_faults_end(struct sim *s);
/* Returns true if no member has a file that is tampered with. */
bool files_are_intact(const struct sim *s);

void fault_delete(struct file *f, unsigned parts);
/* As mv(1). */
void fault_replace(struct file *f, const struct file_state *content);
/* Returns true if a paused checkpoint has checked the file and will now write
 * to it. A copier takes no lock, so nothing can protect its pages. */
bool file_is_being_written(const struct file *f);
/* As cp(1). */
void fault_overwrite(struct file *f, const struct file_state *content);
void fault_corrupt(struct file *f, uint32_t page);
/* A program without the library commits. The node must be down. */
void fault_write_while_down(struct file *f);
/* The node must be down. */
void fault_import(struct file *f, const char *name,
                  const struct file_state *content);
/* The permissions come back after `us`. */
void fault_chmod(struct file *f, unsigned parts, mode_t mode, uint64_t us);
void fault_disk_full(struct file *f, uint64_t us);
void fault_reader(struct file *f);
/* The node is about to open, fetch or restore the file. In a run with pauses,
 * one of its next jobs pauses, and a program or the operator acts meanwhile. */
void fault_pause_job(struct file *f);

/* Unlinks one file, and leaves the programs running. */
void delete_part(struct file *f, const char *suffix);
void file_stop_programs(struct file *f);
/* The operator removes what the node would refuse at its start. */
void file_prepare_start(struct file *f);

/* ---- check_files.c ------------------------------------------------------- */

/* Suspends the checks of this file's content until the node has repaired it. */
void check_tampered(struct file *f);
/* `content` must become the database, stay at the path, or be saved. */
void check_must_keep(struct file *f, const struct file_state *content);
/* The operator is about to destroy what is at the path. */
void check_discarded(struct file *f);
/* The node has died. If it has left its -wal beside another file, SQLite mixes
 * the two, and nobody can tell afterwards. */
void check_crashed(struct file *f);
/* The node is about to rename the file of a dropped database. */
void check_saved_whole(struct file *f);
/* The node proposes to enroll its file. */
void check_enrolling(struct file *f);
/* The cluster has enrolled or imported `content`. */
void check_adopted(struct sim *s, const struct file_state *content);
/* If the file stays missing, the node's health must say so. */
void check_deletion_reported(struct file *f);
/* Returns true if the node has saved `content` beside the path. */
bool check_is_saved(struct file *f, const struct file_state *content);
void check_kept_at_end(struct sim *s);

/* A program begins a read transaction that only a power cut ends. */
bool reader_begin(struct file *f);
void reader_end(struct file *f);

/* ---- tools.c ------------------------------------------------------------- */

/* The operator takes backups and verifies copies now and then. */
void tools_begin(struct sim *s);
void tools_backup(struct sim_node *n, unsigned place);
void tools_verify(struct sim_node *n, unsigned place);
/* The node's admin server has stopped. */
void tools_close(struct sim_node *n);

#endif
