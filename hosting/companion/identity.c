#include "hosting/companion/identity.h"

#include <errno.h>
#include <grp.h>
#include <linux/capability.h>
#include <pwd.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/command_error.h"
#include "base/flags.h"
#include "hosting/systemd/system.h"

#define USER_GROUPS_MAX 1024

struct identity {
    uid_t user;
    gid_t primary;
    gid_t groups[USER_GROUPS_MAX + APPLICATION_GROUPS_MAX];
    int n_groups;
};

static bool find_group(const char *word, gid_t *out)
{
    const struct group *entry;
    uint64_t number;

    if (flags_number(word, 0, UINT32_MAX - 1, &number)) {
        *out = (gid_t)number;
        return true;
    }
    entry = getgrnam(word);
    if (entry == NULL) {
        cli_fail("there is no group %s. Create it, or repeat marmot connect",
                 word);
        return false;
    }
    *out = entry->gr_gid;
    return true;
}

/* A container's user may be only a number. It then needs a group. */
static bool find_user(const struct application *a, struct identity *id)
{
    uint64_t number = 0;
    bool is_number = flags_number(a->user, 0, UINT32_MAX - 1, &number);
    const struct passwd *entry =
        is_number ? getpwuid((uid_t)number) : getpwnam(a->user);

    if (entry == NULL) {
        id->user = (uid_t)number;
        return (is_number && a->n_groups > 0) ||
               cli_fail(
                   "there is no user %s. Create it, or repeat marmot connect",
                   a->user) == 0;
    }
    id->user = entry->pw_uid;
    id->primary = entry->pw_gid;
    id->n_groups = USER_GROUPS_MAX;
    if (getgrouplist(entry->pw_name, id->primary, id->groups, &id->n_groups) <
        0) {
        id->n_groups = USER_GROUPS_MAX;
    }
    return true;
}

bool identity_assume(const struct application *a)
{
    struct identity id = {.n_groups = 0};

    if (geteuid() != 0) {
        return true;
    }
    if (!find_user(a, &id)) {
        return false;
    }
    for (unsigned i = 0; i < a->n_groups; i++) {
        if (!find_group(a->groups[i], &id.groups[id.n_groups])) {
            return false;
        }
        id.primary = i == 0 ? id.groups[id.n_groups] : id.primary;
        id.n_groups++;
    }
    prctl(PR_SET_KEEPCAPS, a->forward != NULL);
    if (setgroups((size_t)id.n_groups, id.groups) != 0 ||
        setgid(id.primary) != 0 || setuid(id.user) != 0) {
        cli_fail("cannot become %s: %s", a->user, strerror(errno));
        return false;
    }
    return id.user == 0 || a->forward == NULL ||
           system_keep_capabilities(1u << CAP_NET_BIND_SERVICE) ||
           system_keep_capabilities(0) ||
           cli_fail("cannot drop capabilities: %s", strerror(errno)) == 0;
}
