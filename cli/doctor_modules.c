/* Interpreters get at SQLite through modules that they load later. Python is
 * asked for its own; for Node the packages beside the script are looked at. */
#include <fnmatch.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>

#include "base/path.h"
#include "cli/doctor.h"

#define SAID_BYTES 16384

#ifdef __aarch64__
#define NODE_PLATFORM "linux-arm64"
#else
#define NODE_PLATFORM "linux-x64"
#endif

/* ---- Python -------------------------------------------------------------- */

/* A line a module: its name, a tab, the file; no file: it is built in. */
static char python_asks[] =
    "import importlib.util as u, glob, os\n"
    "for m in ('_sqlite3', 'apsw', 'pysqlite3', 'sqlcipher3', 'turso'):\n"
    "    s = u.find_spec(m)\n"
    "    o = s.origin if s else None\n"
    "    if o and o.endswith('.py'):\n"
    "        o = (glob.glob(os.path.dirname(o) + '/*.so') or [o])[0]\n"
    "    if s: print(m, o if s.has_location else '', sep='\\t')\n";

static void python_module(struct doctor *d, const char *name, const char *file)
{
    if (strcmp(name, "sqlcipher3") == 0) {
        doctor_cipher(d, FINDING_NOTE, file);
    } else if (strcmp(name, "turso") == 0) {
        doctor_say(d, FINDING_UNKNOWN, file,
                   "use the module sqlite3 for replicated databases",
                   "Turso is not SQLite: if the program uses it, its writes "
                   "are refused");
    } else if (strcmp(name, "_sqlite3") != 0) {
        doctor_say(d, FINDING_NOTE, file, NULL, "Python's module %s", name);
        doctor_settings_module(d, file);
    } else if (file[0] != '\0') {
        doctor_module(d, file, "Python's module sqlite3");
    }
}

/* -I: neither the folder nor the environment of whoever asks counts. */
static void python(struct doctor *d)
{
    char said[SAID_BYTES];
    char flag[] = "-I", code[] = "-c";
    char *argv[] = {d->program, flag, code, python_asks, NULL};
    char *rest = said, *line;
    bool found = false;

    if (doctor_run(argv, said, sizeof said) != 0) {
        doctor_say(d, FINDING_UNKNOWN, d->program, NULL,
                   "does not report its modules");
        return;
    }
    while ((line = strsep(&rest, "\n")) != NULL) {
        char *tab = strchr(line, '\t');
        if (tab != NULL) {
            *tab = '\0';
            found = found || strcmp(line, "_sqlite3") == 0;
            python_module(d, line, tab + 1);
        }
    }
    if (!found) {
        doctor_say(d, FINDING_UNKNOWN, d->program,
                   "install the module, for instance python3 of Debian",
                   "has no module sqlite3");
    }
}

/* ---- Node ---------------------------------------------------------------- */

/* The package beside the script, or where the command is given. */
static void node_packages(struct doctor *d)
{
    static const char *const modules[] = {
        "better-sqlite3/build/*/*.node",
        "better-sqlite3/prebuilds/" NODE_PLATFORM ".node",
        "sqlite3/build/*/*.node"};
    int folder = (int)(path_name(d->script) - d->script);
    char pattern[PATH_MAX + 96];

    for (size_t i = 0; i < sizeof modules / sizeof modules[0]; i++) {
        glob_t found;
        snprintf(pattern, sizeof pattern, "%.*snode_modules/%s", folder,
                 d->script, modules[i]);
        if (glob(pattern, 0, NULL, &found) == 0) {
            doctor_module(d, found.gl_pathv[0], "a package of Node");
            globfree(&found);
        }
    }
}

static void node(struct doctor *d)
{
    unsigned before = d->count[FINDING_NOT] + d->count[FINDING_WORKS];

    node_packages(d);
    if (d->count[FINDING_NOT] + d->count[FINDING_WORKS] == before) {
        doctor_say(d, FINDING_UNKNOWN, d->program, NULL,
                   "no known SQLite package is beside the script, and "
                   "WebAssembly builds of SQLite are refused");
        doctor_settings_interpreter(d, "node");
    }
}

/* ---- others -------------------------------------------------------------- */

static bool loads_modules(const char *name)
{
    static const char *const patterns[] = {
        "java", "ruby*", "php*",   "perl*",  "tclsh*", "wish*",
        "lua*", "R",     "julia*", "dotnet", "guile*", "beam.smp"};

    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
        if (fnmatch(patterns[i], name, 0) == 0) {
            return true;
        }
    }
    return false;
}

bool doctor_modules(struct doctor *d)
{
    static const char *const shells[] = {"sh",  "bash", "dash",
                                         "zsh", "ksh",  "busybox"};
    const char *name = path_name(d->program);

    if (fnmatch("python[0-9.]*", name, 0) == 0 || strcmp(name, "python") == 0) {
        python(d);
        return true;
    }
    if (strcmp(name, "node") == 0 || strcmp(name, "nodejs") == 0) {
        node(d);
        return true;
    }
    if (loads_modules(name)) {
        doctor_say(d, FINDING_UNKNOWN, d->program, NULL,
                   "the modules that it loads are not known before it runs");
        doctor_settings_interpreter(d, name);
        return true;
    }
    for (size_t i = 0; i < sizeof shells / sizeof shells[0]; i++) {
        if (strcmp(name, shells[i]) == 0) {
            doctor_say(d, FINDING_UNKNOWN,
                       d->script[0] != '\0' ? d->script : d->program,
                       "run marmot doctor on the programs that it starts",
                       "a shell has no SQLite; the programs that it starts "
                       "inherit LD_PRELOAD");
            return true;
        }
    }
    return false;
}
