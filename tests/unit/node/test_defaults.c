/* There is one set of defaults, and plain flags get it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "cli/host_node.h"
#include "cli/hosting/host/settings.h"
#include "node/options/options.h"

#define CONTAINER "-node-id=1", "-db-dir=/d", "-archive=/backups", "-exec=shop"
#define WORDS_MAX 16

static struct options o;
static char why[1024];

static int parse(const char *const words[])
{
    char *argv[WORDS_MAX] = {(char *)"marmot"};
    int argc = 1;

    while (*words != NULL) {
        argv[argc++] = (char *)*words++;
    }
    options_close(&o);
    why[0] = '\0';
    return options_parse(&o, argc, argv, why, sizeof why);
}

#define PARSE(...) parse((const char *const[]){__VA_ARGS__, NULL})

static void assert_accepted(int rv)
{
    assert_string_equal(why, "");
    assert_int_equal(rv, 0);
}

static void assert_refused(int rv, const char *remedy)
{
    assert_int_equal(rv, -1);
    assert_non_null(strstr(why, remedy));
}

static void a_path_is_required(void **state)
{
    (void)state;
    assert_refused(PARSE("-node-id=1"), "add -db-path FILE or -db-dir DIR");
    assert_refused(PARSE("-node-id=1", "-raft-path=/raft"),
                   "add -db-path /tmp/marmot.db");
    assert_refused(PARSE("-claim"), "add -db-path");
    assert_refused(PARSE("-cleanup"), "add -db-path");
    assert_accepted(PARSE("-cleanup", "-raft-path=/raft"));
    assert_int_equal(o.n_dbs, 0);
}

static void a_container_restores_and_needs_its_lease(void **state)
{
    (void)state;
    assert_accepted(PARSE(CONTAINER));
    assert_true(options_is_single_container(&o));
    assert_true(o.archive.restore && o.archive.requires_lease);
    assert_accepted(PARSE(CONTAINER, "-archive-lease=optional"));
    assert_true(o.archive.restore && !o.archive.requires_lease);
    assert_accepted(PARSE(CONTAINER, "-archive-restore=false"));
    assert_false(o.archive.restore);
}

static void other_nodes_hold_no_lease(void **state)
{
    (void)state;
    assert_accepted(PARSE(CONTAINER, "-join=127.0.0.1:1"));
    assert_true(o.archive.restore && !options_is_single_container(&o));
    assert_accepted(PARSE("-node-id=1", "-db-dir=/d", "-archive=/backups"));
    assert_false(o.archive.restore);
    assert_accepted(PARSE("-node-id=1", "-db-dir=/d", "-exec=shop"));
    assert_false(o.archive.restore);
    assert_refused(PARSE("-node-id=1", "-db-dir=/d", "-archive-lease=required"),
                   "is for a single node");
}

static void parse_config_of_init(void)
{
    char *hosts[] = {(char *)"db1", (char *)"db2", (char *)"db3"};
    char *shared = settings_recommended(hosts, 3, NULL, 0), *text;
    char path[] = "/tmp/marmot-defaults-XXXXXX";
    int fd = mkstemp(path), rv;
    struct host_node node;

    assert_true(host_node_init(&node, NULL));
    text = settings_compose(&node, shared,
                            &(struct own_settings){.bind = "192.0.2.1:8610"});
    assert_int_equal(write(fd, text, strlen(text)), strlen(text));
    close(fd);
    rv = PARSE("-config", path);
    unlink(path);
    assert_accepted(rv);
    free(text);
    free(shared);
}

/* Compares every field, so a flag that init gains later must be added here. */
static void plain_flags_behave_as_init_does(void **state)
{
    static struct options init;

    (void)state;
    parse_config_of_init();
    memcpy(&init, &o, sizeof init);
    memset(init.config, 0, sizeof init.config);
    assert_accepted(PARSE(
        /* Addresses, paths and the secret. */
        "-peers=db1,db2,db3", "-expect=3", "-bind=192.0.2.1:8610",
        "-bind-monitor=0.0.0.0:6011", "-secret-file=/etc/marmot/secret",
        "-raft-path=/var/lib/marmot/raft", "-db-dir=/var/lib/marmot/databases",
        "-unconnected-dir=/var/lib/marmot/databases",
        /* A host behind a load balancer takes writes even as a replica, and
         * leaves the load balancer before it stops. */
        "-write-through", "-stop-delay=3s"));
    assert_memory_equal(&o, &init, sizeof o);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_path_is_required),
        cmocka_unit_test(a_container_restores_and_needs_its_lease),
        cmocka_unit_test(other_nodes_hold_no_lease),
        cmocka_unit_test(plain_flags_behave_as_init_does),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
