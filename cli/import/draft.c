/* draft.c — a child while it is imported: its fields, their reasons, and its losses. */
#include "cli/import/reader.h"
#include "lib/model/spec/signals.h"

/* A start fails if limits.nofile is more than the node allows, whereas process.rlimits is lowered.
 * Only large values run that risk. */
#define NOFILE_LARGE 32768

const char *import_name(struct import *import, const char *original)
{
    char *name = text_keep(import, g_ascii_strdown(original, -1));
    g_strcanon(name, NAME_LETTERS ".-", '-');
    name += strspn(name, "._-");
    size_t size = MIN(strlen(name), LIMIT_NAME_SIZE);
    /* When truncating, keep the trailing number, which distinguishes the instances of a service. */
    const char **number = name[size] != '\0' ? text_match(import, name, "\\W?\\d{1,9}$") : NULL;
    if (number != NULL) memcpy(name + size - strlen(number[0]), number[0], strlen(number[0]));
    while (size > 0 && !g_ascii_isalnum(name[size - 1]))
        size--;
    name[size] = '\0';
    return name;
}

struct draft *draft_new(struct import *import, const char *name)
{
    struct draft *child = import_allocate(import, sizeof *child);
    *child = (struct draft){.import = import,
                            .name = import_name(import, name),
                            .original = text_format(import, "%s", name),
                            .format = import->format,
                            .path = import->path,
                            .spec = map_new(import),
                            .reasons = map_new(import),
                            .after = list_new(import),
                            .wants = list_new(import),
                            .wanted_by = list_new(import),
                            .before = list_new(import)};
    draft_set_text(child, "name", child->name,
                   text_format(import, "from %s (%s)", child->path, child->format));
    g_ptr_array_add(import->children, child);
    if (import->children->len > LIMIT_MANIFEST_CHILDREN)
        import_fail(import, "the manifest exceeds the limit of %d children",
                    LIMIT_MANIFEST_CHILDREN);
    if (import->is_disabled) draft_leave_out(child, "not enabled");
    return child;
}

void draft_set(struct draft *child, const char *field, const cJSON *value, const char *why)
{
    if (value == NULL || ((cJSON_IsArray(value) || cJSON_IsObject(value)) && value->child == NULL))
        return;
    tree_charge(child->import, value);
    json_put_at(child->spec, field, cJSON_Duplicate(value, true));
    map_set(child->reasons, field, why);
}

void draft_set_text(struct draft *child, const char *field, const char *text, const char *why)
{
    if (text == NULL) return;
    draft_set(child, field, tree_keep(child->import, cJSON_CreateString(text)), why);
}

void draft_set_number(struct draft *child, const char *field, double number, const char *why)
{
    if (!isfinite(number)) return;
    draft_set(child, field, tree_keep(child->import, cJSON_CreateNumber(number)), why);
}

void draft_set_true(struct draft *child, const char *field, const char *why)
{
    draft_set(child, field, tree_keep(child->import, cJSON_CreateTrue()), why);
}

void draft_set_stop_signal(struct draft *child, double signal, const char *why)
{
    if (!isnan(signal)) draft_set_text(child, "stop_signal", signal_to_name((int)signal), why);
}

void draft_set_delay(struct draft *child, double delay_ms, const char *why)
{
    draft_set_number(child, "backoff.min_ms", delay_ms, why);
    draft_set_number(child, "backoff.max_ms", delay_ms, "the delay does not grow");
}

void draft_set_retries(struct draft *child, double retries, double early_ms, const char *why)
{
    /* With 0, brood would not restart it after a long run either. */
    if (retries < 1)
        draft_lose(child, LOSS_NOTE, "retries",
                   "brood restarts the child at least once before giving up");
    draft_set_number(child, "retries", MAX(retries, 1), why);
    draft_set_number(child, "backoff.reset_after_ms", ceil(early_ms),
                     "the retry count is reset once the child has run this long");
}

static const char *rlimit_text(struct import *import, double value)
{
    return isinf(value) ? "infinity" : text_format(import, "%.0f", value);
}

void draft_set_rlimit(struct draft *child, const char *name, double soft, double hard,
                      const char *why)
{
    struct import *import = child->import;
    if (strcmp(name, "nofile") == 0 && soft == hard && hard < NOFILE_LARGE) {
        draft_set_number(child, "limits.nofile", hard, why);
        return;
    }
    const char *text = rlimit_text(import, soft);
    if (soft != hard) text = text_format(import, "%s:%s", text, rlimit_text(import, hard));
    if (strcmp(name, "locks") == 0) draft_lose(child, LOSS_NOTE, name, "Linux ignores this limit");
    else draft_set_text(child, text_format(import, "process.rlimits.%s", name), text, why);
}

void draft_set_exit_codes(struct draft *child, const cJSON *codes, const char *key)
{
    cJSON *numbers = list_new(child->import);
    JSON_EACH (item, codes) {
        double code = text_integer(item->valuestring, 10);
        if (code >= 0 && code <= 255) cJSON_AddItemToArray(numbers, cJSON_CreateNumber(code));
        else import_fail(child->import, "%s: invalid exit code '%.64s'", key, item->valuestring);
    }
    draft_set(child, "success_exit_codes", numbers, key);
    if (codes->child != NULL && !list_has(codes, "0")) {
        draft_lose(child, LOSS_LOST, key,
                   "brood always treats exit code 0 as success; to restart after it, set restart: "
                   "permanent");
    }
}

/* ------------------------------------------------------------------ losses */

void draft_lose(struct draft *child, enum loss_kind kind, const char *key, const char *format, ...)
{
    struct import *import = child->import;
    va_list arguments;
    va_start(arguments, format);
    const char *text = text_keep(import, g_strdup_vprintf(format, arguments));
    va_end(arguments);
    if (kind == LOSS_REFUSED) child->left_out = true;
    if (!g_hash_table_add(import->reported,
                          text_format(import, "%p %s %s", (void *)child, key, text)))
        return;
    struct import_loss *loss = import_allocate(import, sizeof *loss);
    *loss = (struct import_loss){kind, child, text_format(import, "%.80s", key), text, false};
    loss->leaves_out = kind == LOSS_REFUSED && !child->is_omitted;
    g_ptr_array_add(import->losses, loss);
}

void draft_withdraw_loss(struct draft *child, const char *key)
{
    GPtrArray *losses = child->import->losses;
    for (guint i = losses->len; i-- > 0;) {
        const struct import_loss *loss = losses->pdata[i];
        if (loss->child == child && strcmp(loss->key, key) == 0)
            g_ptr_array_remove_index(losses, i);
    }
}

void import_lose(struct import *import, const char *key, const char *text)
{
    struct draft *file = import_allocate(import, sizeof *file);
    *file = (struct draft){.import = import,
                           .name = import_name(import, path_name(import->path)),
                           .path = import->path};
    draft_lose(file, LOSS_LOST, key, "%s", text);
}

void draft_omit(struct draft *child, const char *key, const char *text)
{
    GPtrArray *losses = child->import->losses;
    if (child->left_out) return;
    draft_lose(child, LOSS_NOTE, key, "%s", text);
    ((struct import_loss *)losses->pdata[losses->len - 1])->leaves_out = true;
    child->left_out = child->is_omitted = true;
}

void draft_leave_out(struct draft *child, const char *key)
{
    if (child->import->options->all) {
        draft_lose(child, LOSS_LOST, key,
                   "brood starts this child although it was disabled; run 'brood stop' after "
                   "'brood apply'");
        return;
    }
    draft_omit(child, key,
               text_format(child->import,
                           "not imported, because %s does not start it automatically; use --all "
                           "to import it",
                           child->format));
}

void draft_note_once(struct draft *child, const char *key)
{
    draft_lose(child, LOSS_NOTE, key,
               "imported as a job, which runs when the manifest is applied, not at each boot; if "
               "a service needs this command before every start, move it to that service's "
               "hooks.before_start");
}

void draft_note_taken_for_job(struct draft *child, const char *key)
{
    draft_lose(
        child, LOSS_NOTE, key,
        "imported as a job, even with --permanent. A job is not restarted after a node reboot, and "
        "a rollout waits for it to complete; for a daemon, set restart: permanent");
}

void draft_note_inherited(struct draft *child)
{
    draft_lose(child, LOSS_NOTE, "environment",
               "the program no longer inherits the environment of its former "
               "supervisor; pass variables with --env NAME");
}

void draft_note_default_user(struct draft *child)
{
    if (json_member(child->spec, "user") != NULL) return;
    draft_lose(child, LOSS_NOTE, "user",
               "the program ran as whoever started its supervisor, and now runs as its "
               "application's user; set 'user' to keep access to its files");
}

void draft_default_to_root(struct draft *child, const char *why)
{
    if (json_member(child->spec, "user") != NULL || json_member(child->spec, "isolation") != NULL)
        return;
    draft_set_text(child, "user", "root", why);
}

bool draft_keeps_default(struct draft *child, const char *key, const char *difference)
{
    if (child->import->options->defaults) return true;
    draft_lose(child, LOSS_NOTE, key, "%s; use --defaults to keep the behaviour of %s", difference,
               child->format);
    return false;
}

void draft_lose_by_rule(struct draft *child, const struct loss_rule *rules, const char *key)
{
    while (!text_among(key, rules->keys))
        rules++;
    if (rules->kind != LOSS_NONE) draft_lose(child, rules->kind, key, "%s", rules->text);
}

bool loss_rules_know(const struct loss_rule *rules, const char *key)
{
    while (!text_among(key, rules->keys))
        rules++;
    return strcmp(rules->keys, "*") != 0;
}
