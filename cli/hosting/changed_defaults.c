#include "cli/hosting/changed_defaults.h"

#include <stdio.h>
#include <string.h>

#include "cli/config.h"
#include "cli/hosting/host/node_service.h"
#include "cli/hosting/units/connected.h"

/* A change applies if the node has all the facts of `when`, and none of those
 * that follow a "!". A fact is FLAG or FLAG=VALUE for a line of the
 * configuration, or a word of derive_facts(). */
static const struct change {
    const char *when, *text;
    bool prevents_start;
} changes[] = {
    {"file-changes=inferred",
     "\"file-changes inferred\" is refused. Delete that line",
     .prevents_start = true},
    {"db-subdirs !db-subdirs= !db-subdirs=true !db-subdirs=1",
     "db-subdirs cannot be turned off. Replace it with \"db-exclude */*\"",
     .prevents_start = true},
    {"!file-changes !role=witness",
     .text = "A program without Marmot can no longer replace a database. In "
             "scripts, use marmot run or marmot restore"},
    {"db-dir !db-subdirs",
     .text = "db-dir includes its subdirectories. Add a db-exclude for each "
             "that must stay local"},
    {"!read-your-writes !read-only !role=witness",
     .text = "Every commit waits until this host shows it. If the host is "
             "distant, add \"read-your-writes auto\""},
    {"!single-copy !role=witness",
     .text = "A database refuses writes that would be on one disk only. To "
             "accept them, add \"single-copy warn\" on all hosts"},
    {"exec archive !archive-restore",
     .text = "The node restores from the archive before it starts the "
             "application. To skip that, add \"archive-restore false\""},
    {"exec archive !archive-lease",
     .text = "A single node needs its lease in the archive. If the store has "
             "no conditional writes, add \"archive-lease optional\""},
    {"!role=witness !read-only",
     .text = "Transactions take turns in all programs, as they do in connected "
             "ones. To turn that off, set MARMOT_BEGIN=off"},
    {"!key !bind-pane=none",
     .text = "HTTP requests for rows or changes need a key. Give curl -H "
             "@RAFT-PATH/auth-key, and open the link from marmot dashboard"},
    {"!role=witness",
     .text = "marmot backup fails without a majority. To save old rows then, "
             "add -accept-stale"},
    {"!secret-file !tls-dir !insecure",
     .text = "Nodes of other users are refused. Give all nodes a secret-file"},
    {"read-only",
     .text = "Connections on this replica are read-only. If you promote it, "
             "restart its programs"},
    {"forward",
     .text = "With -forward, clients no longer appear as localhost. Add this "
             "host's address to the application's trusted proxies"},
    {"files changes",
     .text = "Change events omit mirrored files. If a receiver has got keys "
             "from those files, replace the keys"},
    {"containers",
     .text = "A start no longer pulls or builds an image. Do that on each host "
             "when you deploy"},
    {"singleton",
     .text = "A singleton is degraded while it stores files that other hosts "
             "do not get. Give marmot connect -files or -local for them"},
    {"connected",
     .text = "Connected units keep their former settings. After the last host "
             "is upgraded, repeat each marmot connect"},
};

static bool has_setting(const char *fact)
{
    size_t len = strcspn(fact, "=");
    char value[PATH_MAX];

    return host_node_setting(node_service_node(),
                             kept_format("%.*s", (int)len, fact), value) &&
           (fact[len] == '\0' || strcmp(value, fact + len + 1) == 0);
}

static void add_if(struct strings *facts, const char *word, bool is_true)
{
    if (is_true) {
        strings_add(facts, word);
    }
}

static struct strings derive_facts(void)
{
    const struct host_node *n = node_service_node();
    struct config *config = kept_alloc(sizeof *config);
    struct strings facts = {0};

    add_if(&facts, "key",
           config_read(config, n->config) == 0 && config->key[0] != '\0');
    add_if(&facts, "read-only",
           has_setting("role=replica") && !has_setting("write-through"));
    for (const struct connected *c = connected_list(); c != NULL; c = c->next) {
        const struct application *a = &c->description;

        strings_add(&facts, "connected");
        add_if(&facts, "singleton", c->is_singleton);
        add_if(&facts, "forward", a->forward != NULL);
        add_if(&facts, "files", a->files.count > 0);
        add_if(&facts, "containers", a->n_container_files > 0);
    }
    return facts;
}

static bool applies(const struct change *change, const struct strings *facts)
{
    struct strings words = {0};

    strings_add_split(&words, change->when, " ");
    for (unsigned i = 0; i < words.count; i++) {
        bool is_negated = words.items[i][0] == '!';
        const char *fact = words.items[i] + is_negated;

        if ((strings_has(facts, fact) || has_setting(fact)) == is_negated) {
            return false;
        }
    }
    return true;
}

bool changed_defaults_review(void)
{
    const char *config = node_service_node()->config;
    struct strings facts = derive_facts();
    bool starts = true;

    printf("These changes affect the node of %s:\n", config);
    for (size_t i = 0; i < sizeof changes / sizeof *changes; i++) {
        if (applies(&changes[i], &facts)) {
            printf("- %s.\n", changes[i].text);
            starts = starts && !changes[i].prevents_start;
        }
    }
    puts("CHANGELOG.md in the tarball also has the changes for programs.");
    return starts || system_fail(
                         "the new version would not start with %s. Edit it as "
                         "shown above, and repeat the command",
                         config);
}
