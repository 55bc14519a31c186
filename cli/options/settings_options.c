#include "cli/options/settings_options.h"
#include "lib/base/error.h"
#include "lib/base/message.h"

static Brood__ServerSettings given = BROOD__SERVER_SETTINGS__INIT;
static struct {
    char *directory, *interval, *keep, *names, *proxy_url, *public_key;
} texts;

static bool accept_value(const struct cli_option *option, const char *text, GError **error)
{
    struct fault fault;
    if (!server_settings_check(&given, &fault))
        return error_set(error, ERROR_INVALID, "--%s: %s", option->name, fault.detail);
    return option_parse_text(option, text, error);
}

static bool parse_directory(const struct cli_option *option, const char *text, GError **error)
{
    string_set(&given.snapshot_dir, text);
    return accept_value(option, text, error);
}

static bool parse_interval(const struct cli_option *option, const char *text, GError **error)
{
    struct cli_option typed = *option;
    typed.value.target = &given.snapshot_every_ms;
    if (!option_parse_duration(&typed, text, error)) return false;
    given.has_snapshot_every_ms = true;
    return accept_value(option, text, error);
}

static bool parse_keep(const struct cli_option *option, const char *text, GError **error)
{
    struct cli_option typed = *option;
    typed.value.target = &given.snapshot_keep;
    if (!option_parse_int64(&typed, text, error)) return false;
    given.has_snapshot_keep = true;
    return accept_value(option, text, error);
}

static bool parse_names(const struct cli_option *option, const char *text, GError **error)
{
    g_strfreev(given.api_names);
    given.api_names = g_strsplit(text, ",", -1);
    given.n_api_names = g_strv_length(given.api_names);
    MESSAGE_SET(&given, sets_api_names, true);
    return accept_value(option, text, error);
}

static bool parse_proxy_url(const struct cli_option *option, const char *text, GError **error)
{
    string_set(&given.proxy_url, text);
    return accept_value(option, text, error);
}

static bool parse_public_key(const struct cli_option *option, const char *text, GError **error)
{
    string_set(&given.recovery_public_key, text);
    return accept_value(option, text, error);
}

const struct cli_option settings_options[] = {
    {"snapshot-dir", 0, OPTION(parse_directory, &texts.directory, "DIR"),
     "Directory for automatic backups, which must exist on every server; '' turns them off"},
    {"snapshot-every", 0, OPTION(parse_interval, &texts.interval, "DURATION"),
     "Interval between automatic backups (initially 1h)"},
    {"snapshot-keep", 0, OPTION(parse_keep, &texts.keep, "N"),
     "Number of automatic backups to keep (initially 24)"},
    {"api-names", 0, OPTION(parse_names, &texts.names, "A,B"),
     "Other names or addresses of the API, as HOST[:PORT], for certificates and join tokens"},
    {"proxy-url", 0, OPTION(parse_proxy_url, &texts.proxy_url, "URL"),
     "How visitors reach the proxy, such as https://apps.example.com"},
    {0},
};

/* These are hidden, because operators use the commands above. */
const struct cli_option initial_settings_options[] = {
    {"snapshot-dir", 0, OPTION(parse_directory, &texts.directory, "DIR"), NULL},
    {"snapshot-every", 0, OPTION(parse_interval, &texts.interval, "DURATION"), NULL},
    {"snapshot-keep", 0, OPTION(parse_keep, &texts.keep, "N"), NULL},
    {"api-names", 0, OPTION(parse_names, &texts.names, "A,B"), NULL},
    {"proxy-url", 0, OPTION(parse_proxy_url, &texts.proxy_url, "URL"), NULL},
    {"recovery-public-key", 0, OPTION(parse_public_key, &texts.public_key, "HEX"), NULL},
    {0},
};

const Brood__ServerSettings *settings_options_given(void)
{
    return &given;
}
