/* import_check.c — `brood import --check`: starts each child once, under another name. */
#include "cli/commands/import.h"
#include "cli/wait/wait.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define POLL_MS 500       /* how soon an interrupt is noticed */
#define PATIENCE_MS 30000 /* beyond the child's own time to stop */

static volatile sig_atomic_t interrupted;

static void on_interrupt(int signal)
{
    interrupted = signal;
}

/* ------------------------------------------------------------- is it safe? */

/* A process with the child's command line, or the supervisor of its format. */
static bool is_rival(const struct draft *child, const char *process, const char *command)
{
    static const char *const supervisors[][2] = {
        {"supervisord", "^(\\S*python\\S* )?(\\S*/)?supervisord "},
        {"procfile honcho", "^(\\S*(python|ruby)\\S* )?(\\S*/)?(foreman|honcho|overmind):? "},
        {"pm2", "^PM2 |^node \\S*/pm2-runtime "},
        {"compose", "^(\\S*/)?(containerd-shim\\S*|conmon) "},
    };
    g_autofree char *path = g_build_filename(process, "cmdline", NULL), *line = NULL;
    gsize size = 0;
    if (!g_file_get_contents(path, &line, &size, NULL)) return false;
    for (gsize i = 0; i < size; i++)
        if (line[i] == '\0') line[i] = ' ';
    for (size_t i = 0; i < G_N_ELEMENTS(supervisors); i++)
        if (strstr(supervisors[i][0], child->format) != NULL &&
            g_regex_match_simple(supervisors[i][1], line, G_REGEX_RAW, 0))
            return true;
    return g_str_has_suffix(line, command); /* a script has its interpreter in front */
}

static bool may_run_here(const struct draft *child)
{
    const struct import_machine *machine = child->import->machine;
    if (strcmp(child->format, "systemd") == 0 &&
        machine->kind("/run/systemd/system") != FILE_MISSING) {
        const char *const ask[] = {
            "systemctl", "show", "--value", "--property=ActiveState", "--", child->original, NULL};
        g_autofree char *state = import_output_of(ask, NULL);
        if (g_strcmp0(state, "inactive\n") != 0 && g_strcmp0(state, "failed\n") != 0) return true;
    }
    /* runsv and its kin keep this FIFO open. */
    g_autofree char *control = g_build_filename(child->path, "supervise", "control", NULL);
    int fifo = open(control, O_WRONLY | O_NONBLOCK | O_CLOEXEC);
    if (fifo >= 0) close(fifo);
    if (fifo >= 0 || errno == EACCES) return true;
    g_autoptr(GString) command = g_string_new(NULL);
    for (const cJSON *word = json_member(child->spec, "command")->child; word; word = word->next)
        g_string_append_printf(command, "%s ", word->valuestring);
    g_auto(GStrv) processes = machine->find("/proc", "[0-9]*");
    for (char **process = processes; *process != NULL; process++)
        if (is_rival(child, *process, command->str)) return true;
    return false;
}

/* Why a trial could do harm; NULL: no reason is known. `reply` has the child of its name. */
static const char *danger_of(const struct draft *child, const struct reply *reply)
{
    if (child->is_job) return "it is a job, and would do its work";
    if (reply->status != 404 && !json_is(reply->json, "state", "stopped"))
        return "the cluster has a child of this name";
    return may_run_here(child) ? "it or its supervisor runs on this machine; stop that first"
                               : NULL;
}

/* --------------------------------------------------------------- the trial */

/* One start, in no group: no client should find it. */
static bool create(struct api *api, const struct draft *child, const char *name,
                   struct reply *reply)
{
    static const char *const dropped[] = {"name", "restart", "count", "after", "groups"};
    g_autoptr(cJSON) spec = cJSON_Duplicate(child->spec, true);
    for (size_t i = 0; i < G_N_ELEMENTS(dropped); i++)
        cJSON_DeleteItemFromObjectCaseSensitive(spec, dropped[i]);
    cJSON_AddStringToObject(spec, "restart", "temporary");
    g_autofree char *path = api_path("/v1/children/", name, ""),
                    *body = cJSON_PrintUnformatted(spec);
    return api_ask(api, &(struct question){.method = "PUT", .path = path, .body = body}, reply);
}

/* The spec bounds the time that a start takes. */
static bool await_ready(struct api *api, const char *name, struct reply *reply)
{
    int64_t place_deadline_ms = monotonic_ms() + WAIT_PLACE_MS;
    for (struct wait_seen seen = {0};;) {
        struct wait wait = wait_for(WAIT_RUNNING, POLL_MS + WAIT_STABLE_MS);
        wait.seen = seen;
        if (wait_child(api, name, &wait, reply)) return true;
        seen = wait.seen;
        bool placing = reply->exit_code == EXIT_NOT_PLACED && monotonic_ms() < place_deadline_ms;
        if (interrupted || (reply->exit_code != EXIT_TIMED_OUT && !placing)) return false;
    }
}

static bool end(struct api *api, const char *name, enum wait_goal goal, int64_t timeout_ms,
                struct reply *reply)
{
    g_autofree char *path = api_path("/v1/children/", name, goal == WAIT_STOPPED ? "/stop" : "");
    struct question question = {.method = goal == WAIT_STOPPED ? "POST" : "DELETE", .path = path};
    struct wait wait = wait_for(goal, timeout_ms);
    return api_ask(api, &question, reply) && wait_child(api, name, &wait, reply);
}

static bool try_child(struct api *api, const struct draft *child)
{
    g_autofree char *name = g_strdup_printf("%.40s.check-%08x", child->name, g_random_int());
    reply_autoclear struct reply reply = {0};
    int64_t stop_ms = (int64_t)json_number(child->spec, "shutdown_ms") + PATIENCE_MS;
    int64_t begun_ms = monotonic_ms();
    bool ready = create(api, child, name, &reply) && await_ready(api, name, &reply);
    int64_t ready_ms = monotonic_ms();
    const char *wrong = NULL;
    if (!ready) wrong = interrupted ? "interrupted" : reply.error;
    else if (!json_is(reply.json, "state", "running"))
        wrong = "it exited by itself: is it a job, or does it go into the background?";
    else if (!end(api, name, WAIT_STOPPED, stop_ms, &reply)) wrong = reply.error;
    else if (json_text(reply.json, "failure") != NULL) wrong = json_text(reply.json, "reason");
    bool good = wrong == NULL;
    if (good) {
        fprintf(stderr, "checked: %s: ready after %d ms, stopped after %d ms\n", child->name,
                (int)(ready_ms - begun_ms), (int)(monotonic_ms() - ready_ms));
    } else {
        fprintf(stderr, "failed: %s: %s\n", child->name, wrong);
    }
    if (end(api, name, WAIT_REMOVED, stop_ms, &reply) || reply.status == 404) return good;
    fprintf(stderr, "failed: %s: %s may be left over: %s\n", child->name, name, reply.error);
    return false;
}

int import_check(const struct import *import)
{
    int exit_code = EXIT_DONE;
    api_autoclose struct api *api = api_open(&exit_code);
    if (api == NULL) return exit_code;
    /* The first signal removes the trial; a second one ends the program. */
    struct sigaction action = {.sa_handler = on_interrupt, .sa_flags = (int)SA_RESETHAND};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    for (guint i = 0; i < import->children->len && !interrupted; i++) {
        const struct draft *child = import->children->pdata[i];
        g_autofree char *path =
            api_path("/v1/children/", child->name, json_member(child->spec, "count") ? "-0" : "");
        reply_autoclear struct reply reply = {0};
        if (!api_get(api, path, &reply) && reply.status != 404) return reply_fail(&reply);
        const char *danger = danger_of(child, &reply);
        if (danger != NULL) fprintf(stderr, "not checked: %s: %s\n", child->name, danger);
        else if (!try_child(api, child)) exit_code = EXIT_FAILED;
    }
    return interrupted ? EXIT_FAILED : exit_code;
}
