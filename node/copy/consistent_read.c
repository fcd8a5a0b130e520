#include "node/copy/consistent_read.h"

#include "base/invariant.h"
#include "node/copy/known_positions.h"
#include "node/core/work.h"
#include "replication/database.h"

static struct consistent_read *read_of(struct copy_request *request)
{
    return LIST_ENTRY(request, struct consistent_read, request);
}

static void close_snapshot(struct consistent_read *r)
{
    if (r->reader != NULL) {
        page_reader_close(r->reader);
        r->reader = NULL;
    }
    if (r->source != NULL) {
        image_source_close(r->source);
        r->source = NULL;
    }
}

static void close_read(struct consistent_read *r)
{
    close_snapshot(r);
    copy_release(&r->request);
    r->closed(r, r->end_rv);
}

static void end_with(struct consistent_read *r, int rv)
{
    if (r->ending) {
        return;
    }
    r->ending = true;
    r->end_rv = rv;
    if (!r->working) {
        close_read(r);
    }
}

static void on_revoked(struct copy_request *request, int rv)
{
    end_with(read_of(request), rv);
}

static void on_delayed(struct copy_request *request)
{
    struct consistent_read *r = read_of(request);

    if (r->delayed != NULL) {
        r->delayed(r);
    }
}

static bool on_granted(struct copy_request *request)
{
    struct consistent_read *r = read_of(request);
    struct database *db = r->db;
    int rv;

    r->version = db->copy.at;
    if (copy_awaits_log(db) &&
        !known_positions_identify(r->node, db, &r->version)) {
        return false;
    }
    rv = r->check_count == 0
             ? page_reader_open(db->apply, &r->reader)
             : image_source_open(db->apply, &db->checksum, r->check_first,
                                 r->check_count, &r->source);

    if (rv != 0) {
        return false;
    }
    if (r->beside_writer && db->owner != NULL &&
        page_reader_is_ahead(
            r->reader != NULL ? r->reader : image_source_reader(r->source),
            db->apply)) {
        close_snapshot(r);
        return false;
    }
    r->page_size = apply_page_size(db->apply);
    r->opened(r);
    return true;
}

void consistent_read_begin(struct node *n, struct database *db,
                           struct consistent_read *r)
{
    r->node = n;
    r->db = db;
    r->work.data = r;
    r->request = (struct copy_request){.granted = on_granted,
                                       .revoked = on_revoked,
                                       .delayed = on_delayed,
                                       .awaits_job = r->awaits_job,
                                       .finite = r->finite,
                                       .beside_writer = r->beside_writer};
    copy_acquire(db, r->before_log ? ACCESS_SCANNED : ACCESS_SNAPSHOT,
                 &r->request);
}

static void on_work(uv_work_t *work)
{
    struct consistent_read *r = work->data;

    r->run_rv = r->run(r);
}

static void on_done(uv_work_t *work, int status)
{
    struct consistent_read *r = work->data;

    (void)status;
    r->working = false;
    if (r->ending) {
        close_read(r);
    } else {
        r->done(r, r->run_rv);
    }
}

void consistent_read_run(struct consistent_read *r,
                         int (*run)(struct consistent_read *r),
                         void (*done)(struct consistent_read *r, int rv))
{
    ASSERT(!r->working && !r->ending);
    ASSERT(r->reader != NULL || r->source != NULL);
    r->run = run;
    r->done = done;
    r->working = true;
    work_queue(r->node->loop, &r->work, on_work, on_done);
}

void consistent_read_end(struct consistent_read *r)
{
    end_with(r, 0);
}
