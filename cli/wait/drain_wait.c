#include "cli/wait/drain_wait.h"
#include "cli/output/human.h"
#include "cli/pages.h"
#include "cli/wait/wait.h"
#include "lib/base/clock.h"
#include <stdio.h>

#define TIMEOUT_DEFAULT_MS (5 * 60 * 1000)
#define SURVEY_MS 500 /* between two checks of the node's children */
#define ADVICE                                                                                     \
    "The drain remains active and continues once this is resolved. Run 'brood drain %s --force' "  \
    "to drain without waiting, or 'brood undrain %s' to cancel the drain"

void drain_print_overrides(struct api *api, const char *node, uint64_t *after,
                           struct drained_jobs *jobs)
{
    g_autofree char *events = api_path("/v1/events?follow=false&topic=node&name=", node, "");
    g_autofree char *path = g_strdup_printf("%s&after=%" G_GUINT64_FORMAT, events, *after);
    g_auto(api_response) response = {0};
    jobs->are_unknown = !api_get(api, path, &response);
    if (jobs->are_unknown || response.size == 0) return;
    g_auto(GStrv) lines = g_strsplit(response.body, "\n", -1);
    for (char **line = lines; *line != NULL; line++) {
        g_autoptr(cJSON) event = cJSON_Parse(*line);
        *after = MAX(*after, (uint64_t)json_number(event, "index"));
        bool interrupts = json_is(event, "type", "job_interrupted");
        if (interrupts || json_is(event, "type", "budget_overridden"))
            fprintf(stderr, "%s: %s\n", node, json_string_or_empty(event, "reason"));
        if (interrupts) jobs->were_stopped = true;
    }
}

/* What the replicas on the node are waiting for. */
struct survey {
    char *wait;             /* a description of one wait, or NULL */
    enum exit_code blocked; /* EXIT_DONE, unless nothing can move without an operator */
};

static bool is_on_its_way(const cJSON *child)
{
    return json_is(child, "state", "starting") || json_is(child, "state", "stopping") ||
           json_is(child, "handoff", "asked");
}

static bool any_is_on_its_way(const struct api_response *list)
{
    const cJSON *child = NULL;
    cJSON_ArrayForEach(child, pages_items(list)) if (is_on_its_way(child)) return true;
    return false;
}

/* EXIT_DONE if the wait of `replica` may end by itself. A budget above 1 also lets it move when
 * another replica than the named peer becomes ready. */
static enum exit_code judge_wait(struct api *api, const cJSON *replica, const cJSON *peer)
{
    if (!wait_is_unplaced(peer) && !json_is(peer, "state", "failed")) return EXIT_DONE;
    const char *service = json_string_or_empty(json_member(replica, "spec"), "service");
    g_autofree char *path = api_path("/v1/children?service=", service, "");
    g_auto(api_response) replicas = {0};
    if (!pages_get(api, path, 0, 0, &replicas) || any_is_on_its_way(&replicas)) return EXIT_DONE;
    return wait_is_unplaced(peer) ? EXIT_NOT_PLACED : EXIT_CONFLICT;
}

/* Takes ownership of `wait`, and prints it unless it is in `printed` already. */
static void note_wait(struct survey *survey, GHashTable *printed, char *wait)
{
    g_free(survey->wait);
    survey->wait = wait;
    if (g_hash_table_add(printed, g_strdup(wait))) fprintf(stderr, "%s\n", wait);
}

/* Of the replicas that wait for the same peer, only the first is mentioned. */
static struct survey survey_waits(struct api *api, const char *node, GHashTable *printed)
{
    struct survey survey = {.blocked = EXIT_DONE};
    g_autofree char *there = api_path("/v1/children?node=", node, "");
    g_autoptr(GHashTable) peers = g_hash_table_new(g_str_hash, g_str_equal);
    g_auto(api_response) children = {0};
    if (!pages_get(api, there, 0, 0, &children)) return survey;
    bool moves = any_is_on_its_way(&children);
    const cJSON *child = NULL;
    cJSON_ArrayForEach(child, pages_items(&children))
    {
        const char *name = json_string(child, "move_waits_for");
        if (name == NULL && json_true(child, "move_waits"))
            note_wait(&survey, printed,
                      json_is(child, "state", "unknown")
                          ? g_strdup_printf(
                                "waiting for node %s to reconnect before moving its replicas", node)
                          : g_strdup_printf("waiting for job %s to finish",
                                            json_string_or_empty(child, "name")));
        if (name == NULL || !g_hash_table_add(peers, (char *)name)) continue;
        g_autofree char *path = api_path("/v1/children/", name, "");
        g_auto(api_response) peer = {0};
        if (!api_get(api, path, &peer) || json_is(peer.json, "state", "running")) {
            moves = true;
            continue;
        }
        g_autofree char *state = wait_describe(name, peer.json);
        note_wait(&survey, printed,
                  g_strdup_printf("%s is waiting for %s to become ready (%s)",
                                  json_string_or_empty(child, "name"), name, state));
        survey.blocked = judge_wait(api, child, peer.json);
        moves = moves || survey.blocked == EXIT_DONE;
    }
    if (moves) survey.blocked = EXIT_DONE;
    return survey;
}

static bool give_up(const char *node, const char *wait, enum exit_code exit_code,
                    struct api_response *response)
{
    g_autofree char *present = wait_describe(node, response->json);
    const char *why = exit_code == EXIT_TIMED_OUT ? "timed out" : "the drain is blocked";
    response->exit_code = exit_code;
    g_free(response->error);
    response->error = wait != NULL ? g_strdup_printf("%s: %s.\n" ADVICE, why, wait, node, node)
                                   : g_strdup_printf("%s: %s", why, present);
    return false;
}

/* The time until the deadline of the node's drain; -1 if it has none. */
static int64_t until_deadline_ms(const cJSON *node)
{
    const char *text = json_string(node, "drain_deadline_at");
    int64_t at_ms = 0;
    if (text == NULL || !human_parse_time(text, &at_ms)) return -1;
    return MAX(at_ms - (int64_t)clock_wall_ms(), 0);
}

/* A node that is lost or has left never becomes "drained". */
static bool is_empty(const cJSON *node)
{
    bool gone = json_is(node, "state", "lost") || json_is(node, "state", "left");
    return json_is(node, "state", "drained") || (gone && json_number(node, "children") == 0);
}

bool drain_wait(struct api *api, const char *node, uint64_t after, int64_t timeout_ms,
                struct drained_jobs *jobs, struct api_response *response)
{
    g_autofree char *path = api_path("/v1/nodes/", node, "");
    g_autoptr(GHashTable) printed = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_autofree char *wait = NULL;
    if (timeout_ms < 0) timeout_ms = TIMEOUT_DEFAULT_MS + MAX(until_deadline_ms(response->json), 0);
    int64_t end_ms = monotonic_ms() + timeout_ms, survey_ms = 0, moved_ms = monotonic_ms();
    for (uint64_t index = 0;; index = response->index) {
        if (!wait_for_change(api, path, index, MIN(end_ms, survey_ms), response) ||
            response->status == 404)
            return false;
        bool drained = is_empty(response->json);
        if (!drained && monotonic_ms() < MIN(end_ms, survey_ms)) continue;
        drain_print_overrides(api, node, &after, jobs);
        if (drained) return true;
        if (json_is(response->json, "state", "ready")) {
            response->exit_code = EXIT_CONFLICT;
            response->error = g_strdup_printf("the drain of %s was cancelled", node);
            return false;
        }
        struct survey survey = survey_waits(api, node, printed);
        int64_t now_ms = monotonic_ms();
        g_free(wait);
        wait = survey.wait;
        survey_ms = now_ms + SURVEY_MS;
        if (survey.blocked == EXIT_DONE || until_deadline_ms(response->json) >= 0)
            moved_ms = now_ms;
        if (now_ms - moved_ms >= WAIT_PLACE_MS)
            return give_up(node, wait, survey.blocked, response);
        if (now_ms >= end_ms) return give_up(node, wait, EXIT_TIMED_OUT, response);
    }
}
