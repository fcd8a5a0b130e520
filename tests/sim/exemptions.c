/* The classes say how a situation comes about:
 *
 *   A  ordinary life, such as a crash, a full disk or an upgrade
 *   B  one common mistake
 *   C  tampering, or several independent rare failures at once
 *
 * No entry of class A or B may cover a serious fault: a lost or stranded commit
 * that was acknowledged, a silently wrong answer, a crash, or an outage that
 * needs a person. Each reason therefore says what still holds. */
#include "tests/sim/exemptions.h"

#include <string.h>

#include "tests/sim/sim.h"

const struct exemption_entry exemptions[EXEMPTIONS] = {
    [EXEMPT_REPLACED_LOG] =
        {"replaced-log", 'A',
         "A peer's snapshot replaces the entries that identify a file. The "
         "node saves the file and fetches the cluster's copy."},
    [EXEMPT_MOVED_DATABASE] =
        {"moved-database", 'A',
         "A shard compacts its log after a database has left it, or before the "
         "database arrived. A majority has the content, and a node that cannot "
         "identify its file saves it and fetches a copy."},
    [EXEMPT_LEFT_BEHIND] =
        {"left-behind", 'A',
         "A log is compacted beyond a slow file, because two other files have "
         "the transactions. That node saves its file and fetches a copy."},
    [EXEMPT_CORRUPT_LOG] =
        {"corrupt-log", 'A',
         "A disk loses the end of a log, so a file is ahead of it. The node "
         "saves the file and fetches a copy."},
    [EXEMPT_UNRECORDED_DETACH] =
        {"unrecorded-detach", 'A',
         "A detach on a full disk cannot record the position of its file. A "
         "later attach saves the file and fetches a copy."},
    [EXEMPT_SAVED_WITH_WAL] =
        {"saved-with-wal", 'A',
         "The node cannot checkpoint the file of a dropped database, which is "
         "unopened, in use, forbidden or on a full disk. It saves the -wal "
         "beside the file."},
    [EXEMPT_FIRST_COMMIT] =
        {"first-commit", 'A',
         "All databases begin at one position, so a restarted node cannot "
         "settle the first commit of an empty database or a reused name. The "
         "program gets an error for an unknown outcome."},
    [EXEMPT_DROPPED_OUTCOME] =
        {"dropped-outcome", 'A',
         "The database is dropped during a commit. The program gets an "
         "error for an unknown outcome, and the node saves the file."},
    [EXEMPT_FORGOTTEN_OUTCOME] =
        {"forgotten-outcome", 'A',
         "A node has lost its store, or a commit is older than the history of "
         "outcomes. The program gets an error for an unknown outcome."},
    [EXEMPT_LATE_MIRROR] =
        {"late-mirror", 'A',
         "A commit stops waiting for a mirror that is dead or exceeds "
         "-files-wait. A metric counts the commit, and status names the "
         "cause."},
    [EXEMPT_DROPPED_ROLE] =
        {"dropped-role", 'A',
         "The role's database is dropped and recreated at once. An instance "
         "can start before the previous one has stopped, but it fences that "
         "one's commits."},
    [EXEMPT_UNSTORED_TERM] =
        {"unstored-term", 'A',
         "A lone voter leads before its term is stored, and can lead that term "
         "again after a power cut. It acknowledges nothing until the term is "
         "stored."},
    [EXEMPT_OTHER_FILE] =
        {"other-file", 'B',
         "A host had another file at a database's path. The node keeps and "
         "reports the file, and the operator chooses."},
    [EXEMPT_TAMPERED] =
        {"tampered", 'C',
         "A program without Marmot changes a file. Its content is not compared "
         "until the repair, which must save what it replaces."},
    [EXEMPT_RENAMED_LINK] =
        {"renamed-link", 'C',
         "A node crashes while a dropped file also has the name of its saved "
         "copy, and a program without Marmot renames the file to another "
         "database's path. The node keeps and reports the hard link, and does "
         "not host that database."},
    [EXEMPT_FORGED_LEASE] =
        {"forged-lease", 'C',
         "The simulator forges leases. A writer can get the lock at an old "
         "position, and the log then rejects its commit."},
    [EXEMPT_REORDERED] =
        {"reordered", 'C',
         "The network reorders and duplicates packets across connections, "
         "which TCP cannot do. A node can believe too early that it has read "
         "the whole log."},
    [EXEMPT_FAILED_SYNC] =
        {"failed-sync", 'C',
         "A sync of a database file fails just before a power cut, a drop or "
         "an import. The file can then lack what was written to it."},
    [EXEMPT_FORGOTTEN_DROP] =
        {"forgotten-drop", 'C',
         "The role's database is dropped, and its instance stays paused until "
         "the shard has forgotten that drop. The instance is not fenced."},
    [EXEMPT_UNRECORDED_NAME] =
        {"unrecorded-name", 'C',
         "A database gets and loses a name within a second, or during an "
         "outage of the archive in which every node restarts. A restore to "
         "such a time gives another database of that name."},
    [EXEMPT_MOVED_WHILE_BLOCKED] =
        {"moved-while-blocked", 'C',
         "A database moves to another shard while a node cannot open or write "
         "its file, and that node crashes. It saves the file and fetches a "
         "copy."},
    [EXEMPT_APPLIED_AFTER_DROP] =
        {"applied-after-drop", 'C',
         "A database is dropped while a commit is unanswered. The node applies "
         "the commit itself and crashes before it saves the file, so the "
         "program finds its own commit there."},
    [EXEMPT_ATTACHED_AFTER_DROP] =
        {"attached-after-drop", 'C',
         "The operator attaches a file at the path of a dropped database while "
         "the disk is full, and the node crashes. It saves that file as "
         "dropped."},
};

bool exempt(struct sim *s, enum exemption e, bool applies)
{
    if (!applies || e == EXEMPT_NONE || e == s->plan.denied) {
        return false;
    }
    s->report.exempted[e]++;
    return true;
}

enum exemption exemption_named(const char *name)
{
    for (enum exemption e = EXEMPT_NONE + 1; e < EXEMPTIONS; e++) {
        if (strcmp(exemptions[e].name, name) == 0) {
            return e;
        }
    }
    return EXEMPT_NONE;
}
