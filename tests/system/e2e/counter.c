/* counter.c — an on-demand worker that counts its calls, and stores or hands off the count.
 *
 *   counter JOURNAL
 *
 * The message "add" increments the count and stores it with the reply, and "read" only returns it.
 * "sleep" stores it and exits. "remind-N" sets it to N reminders that are due at the same time, and
 * each alarm takes one off. "alarm-MS" sets one reminder for that date. Any other message is a
 * number that identifies the call; its increment is stored only by a hand-off. Some values of
 * $VERSION make the program crash.
 *
 * With each "add", the key `payer` also sends "paid-COUNT" to the key `payee`, which takes that
 * count. It crashes instead while the file JOURNAL.broken exists.
 *
 * All counters append lines "EVENT KEY PID NODE COUNT DETAIL" to JOURNAL. Each holds a lock on
 * JOURNAL.KEY while it lives, and records "overlap" if another process holds it.
 * tests/lib/counters.py reads them. */
#include <err.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

enum { REMINDER_S = 4 };

static int journal;
static char broken_path[PATH_MAX];
static long long count, alarm_at_ms;

static const char *variable(const char *name)
{
    const char *value = getenv(name);
    if (value == NULL) errx(2, "%s is not set", name);
    return value;
}

static void record(const char *event, const char *detail)
{
    if (dprintf(journal, "%s %s %ld %s %lld %s\n", event, variable("BROOD_KEY"), (long)getpid(),
                variable("BROOD_NODE"), count, detail) < 0)
        err(2, "write to the journal");
}

/* Returns the number or word that follows `label` in `line`. It is valid until the next call. */
static const char *field(const char *line, const char *label)
{
    static char value[32];
    const char *found = strstr(line, label);
    if (found == NULL || sscanf(found + strlen(label), "%*[\": ]%31[^\",}]", value) != 1)
        errx(2, "no %s in %s", label, line);
    return value;
}

static void crash_in_version(const char *version)
{
    if (strcmp(variable("VERSION"), version) == 0) errx(1, "this version %s", version);
}

/* `fields` are added to the reply. */
static void reply(int channel, const char *line, const char *fields)
{
    dprintf(channel, "{\"type\":\"reply\",\"id\":%s,\"body\":%lld%s}\n", field(line, "\"id\""),
            count, fields);
}

static void reply_and_store(int channel, const char *line)
{
    char fields[96];
    int size = snprintf(fields, sizeof fields, ",\"state\":%lld", count);
    if (alarm_at_ms != 0)
        snprintf(fields + size, sizeof fields - (size_t)size, ",\"alarm_at\":%lld", alarm_at_ms);
    reply(channel, line, fields);
}

static void reply_and_pay(int channel, const char *line)
{
    dprintf(channel,
            "[{\"type\":\"send\",\"to\":\"counter\",\"key\":\"payee\",\"body\":\"paid-%lld\","
            "\"calls\":[]},{\"type\":\"reply\",\"id\":%s,\"body\":%lld,\"state\":%lld}]\n",
            count, field(line, "\"id\""), count, count);
}

static void take_payment(int channel, const char *line, const char *number)
{
    if (access(broken_path, F_OK) == 0) errx(1, "%s exists", broken_path);
    record("paid", number);
    count = strtoll(number, NULL, 10);
    reply_and_store(channel, line);
}

static void handle_call(int channel, const char *line)
{
    crash_in_version("crashes-on-calls");
    if (strstr(line, "\"id\"") == NULL) return; /* a message that expects no reply */
    const char *body = field(line, "\"body\"");
    if (strcmp(body, "add") == 0) {
        count++;
        record("add", "-");
        if (strcmp(variable("BROOD_KEY"), "payer") == 0) reply_and_pay(channel, line);
        else reply_and_store(channel, line);
    } else if (strncmp(body, "paid-", strlen("paid-")) == 0) {
        take_payment(channel, line, body + strlen("paid-"));
    } else if (strcmp(body, "read") == 0) {
        reply(channel, line, "");
    } else if (strcmp(body, "sleep") == 0) {
        reply_and_store(channel, line);
        exit(0);
    } else if (sscanf(body, "remind-%lld", &count) == 1) {
        alarm_at_ms = (time(NULL) + REMINDER_S) * 1000LL;
        reply_and_store(channel, line);
    } else if (sscanf(body, "alarm-%lld", &alarm_at_ms) == 1) {
        count = 1;
        reply_and_store(channel, line);
    } else {
        count++;
        record("call", body);
        reply(channel, line, "");
    }
    crash_in_version("crashes-after-replies");
}

/* Such a version answers no call, so that no caller sees the wrong count. */
static bool botches_states(void)
{
    return strcmp(variable("VERSION"), "botches-the-conversion") == 0;
}

static void handle_state(int channel, const char *line)
{
    count = strtoll(field(line, "\"state\""), NULL, 10);
    if (strstr(line, "\"alarm_at\"") != NULL)
        alarm_at_ms = strtoll(field(line, "\"alarm_at\""), NULL, 10);
    record("import", "-");
    if (botches_states()) dprintf(channel, "{\"type\":\"save\",\"id\":1,\"state\":-1}\n");
}

static void handle(int channel, const char *line)
{
    if (strstr(line, "}\n") == NULL) return; /* the agent died while it wrote this line */
    if (strstr(line, "\"message\"") != NULL) {
        if (!botches_states()) handle_call(channel, line);
    } else if (strstr(line, "\"begin_handoff\"") != NULL) {
        record("export", field(line, "\"reason\""));
        dprintf(channel, "{\"type\":\"resume\",\"id\":%s,\"state\":%lld}\n", field(line, "\"id\""),
                count);
    } else if (strstr(line, "\"end_handoff\"") != NULL) {
        handle_state(channel, line);
    } else if (strstr(line, "\"saved\"") != NULL) {
        crash_in_version("botches-the-conversion");
    } else if (strstr(line, "\"alarm\"") != NULL) {
        count--;
        if (count <= 0) alarm_at_ms = 0;
        record("alarm", "-");
        reply_and_store(channel, line);
    }
}

int main(int argc, char **argv)
{
    if (argc != 2) errx(2, "usage: counter JOURNAL");
    journal = open(argv[1], O_WRONLY | O_APPEND | O_CLOEXEC);
    if (journal < 0) err(2, "open %s", argv[1]);

    snprintf(broken_path, sizeof broken_path, "%s.broken", argv[1]);
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s.%s", argv[1], variable("BROOD_KEY"));
    int lock = open(path, O_RDONLY | O_CREAT | O_CLOEXEC, 0644);
    if (lock < 0) err(2, "open %s", path);
    if (flock(lock, LOCK_EX | LOCK_NB) != 0) record("overlap", "-");
    record("start", variable("VERSION"));
    crash_in_version("crashes-at-start");

    int channel = (int)strtol(variable("BROOD_CHANNEL_FD"), NULL, 10);
    FILE *input = fdopen(channel, "r");
    if (input == NULL) err(2, "open the channel");
    char line[1024];
    while (fgets(line, sizeof line, input) != NULL)
        handle(channel, line);
    errx(1, "the channel was closed");
}
