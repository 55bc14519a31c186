/* compose_image.c — the volumes, ports and peers of a compose service that runs an image. */
#include "cli/import/compose.h"

/* These are writable in every isolated child, and are in memory. */
#define TEMPORARY_PATHS "/tmp /var/tmp /dev/shm"
#define FIRST_UNPRIVILEGED_PORT 1024
#define ANY_ADDRESSES "0.0.0.0 :: [::]"
#define LOOPBACK_ADDRESSES "127.* ::1 [::1]"
#define HTTP_PORTS "80 8000 8080"

/* ----------------------------------------------------------------- volumes */

enum mount_kind { MOUNT_NAMED, MOUNT_ANONYMOUS, MOUNT_BIND, MOUNT_TMPFS };

struct mount {
    enum mount_kind kind;
    const char *source, *target; /* "" if there is none */
};

static struct mount read_mount(struct import *import, const cJSON *item)
{
    struct mount mount = {.source = json_string_or_empty(item, "source"),
                          .target = json_string_or_empty(item, "target")};
    const char *type = json_string(item, "type");
    if (cJSON_IsString(item)) {
        const char **parts = text_match(import, item->valuestring, "^(?:([^:]+):)?(/[^:]*)");
        mount.source = parts != NULL ? parts[1] : "";
        mount.target = parts != NULL ? parts[2] : "";
        type = text_matches(mount.source, "^[./~]") ? "bind" : "volume";
    }
    if (text_among(type, "tmpfs")) mount.kind = MOUNT_TMPFS;
    else if (!text_among(type, "volume")) mount.kind = MOUNT_BIND;
    else mount.kind = *mount.source != '\0' ? MOUNT_NAMED : MOUNT_ANONYMOUS;
    if (*mount.target == '/') mount.target = path_from(import, "/", mount.target);
    return mount;
}

static void report_tmpfs(struct draft *child, const char *key, const char *path)
{
    if (text_among(path, TEMPORARY_PATHS)) return;
    draft_lose(child, LOSS_LOST, key, "%s is read-only; let the program write to /tmp instead",
               path);
}

void compose_convert_tmpfs(struct draft *child, const cJSON *tmpfs)
{
    cJSON *paths = list_new(child->import);
    if (cJSON_IsString(tmpfs)) list_append(paths, tmpfs->valuestring);
    else list_extend(paths, tmpfs);
    JSON_EACH (item, paths) {
        const char *path = item->valuestring ?: "";
        report_tmpfs(child, "tmpfs",
                     text_format(child->import, "%.*s", (int)strcspn(path, ":"), path));
    }
}

/* Returns the name of another service that mounts this volume, or NULL. */
static const char *find_sharer(const struct compose *compose, const struct draft *child,
                               const char *volume)
{
    JSON_EACH (other, compose->services) {
        if (strcmp(other->string, child->original) == 0) continue;
        JSON_EACH (item, json_member(other, "volumes")) {
            if (compose->import->error != NULL) return NULL;
            if (strcmp(read_mount(compose->import, item).source, volume) == 0) return other->string;
        }
    }
    return NULL;
}

/* A named volume stays on its machine, as `local` files do. */
static void set_data_path(const struct compose *compose, struct draft *child, struct mount mount)
{
    draft_set_text(child, "image.data_path", mount.target, "volumes");
    if (mount.kind != MOUNT_NAMED) return;
    draft_set_text(child, "files", "local", "a volume stays on its machine; see also 'saved'");
    draft_lose(child, LOSS_NOTE, "volumes",
               "%s begins empty; the files of docker's volume are not copied", mount.target);
    const char *sharer = find_sharer(compose, child, mount.source);
    if (sharer != NULL)
        draft_lose(child, LOSS_LOST, "volumes",
                   "the volume %s is no longer shared with %s; each child has its own files",
                   mount.source, sharer);
    if (json_member(child->spec, "count") != NULL)
        draft_lose(child, LOSS_LOST, "volumes",
                   "the replicas no longer share the volume %s; each has its own files",
                   mount.source);
}

static void report_mount(struct draft *child, struct mount mount)
{
    if (mount.kind == MOUNT_TMPFS) report_tmpfs(child, "volumes", mount.target);
    else if (mount.kind == MOUNT_BIND)
        draft_lose(
            child, LOSS_LOST, "volumes",
            "the host's files are not mounted at %s. If that is the image's only volume, or "
            "you name it in image.data_path, it begins empty and stays on its node; "
            "otherwise it is read-only. To ship files, use 'source', which puts them at /app",
            mount.target);
    else
        draft_lose(child, LOSS_LOST, "volumes",
                   "%s is read-only, because a child has one volume; let the program keep these "
                   "files below image.data_path",
                   mount.target);
}

/* Returns the first named volume, or else the first anonymous one, or NULL. */
static const cJSON *choose_volume(struct import *import, const cJSON *volumes)
{
    const cJSON *anonymous = NULL;
    JSON_EACH (item, volumes) {
        enum mount_kind kind = read_mount(import, item).kind;
        if (kind == MOUNT_NAMED) return item;
        if (kind == MOUNT_ANONYMOUS && anonymous == NULL) anonymous = item;
    }
    return anonymous;
}

void compose_convert_volumes(const struct compose *compose, struct draft *child,
                             const cJSON *volumes)
{
    struct import *import = child->import;
    if (volumes != NULL && !cJSON_IsArray(volumes))
        import_fail(import, "%s: 'volumes' must be a list", child->original);
    const cJSON *chosen = choose_volume(import, volumes);
    JSON_EACH (item, volumes) {
        struct mount mount = read_mount(import, item);
        if (*mount.target != '/')
            import_fail(import, "%s: a volume needs an absolute target", child->original);
        if (import->error != NULL) return;
        if (item == chosen) set_data_path(compose, child, mount);
        else report_mount(child, mount);
    }
}

/* ------------------------------------------------------------------- ports */

struct port {
    const char *address, *published, *target, *protocol; /* "" if it is not given */
};

static struct port read_port(struct import *import, const cJSON *item)
{
    if (!cJSON_IsString(item))
        return (struct port){
            json_string_or_empty(item, "host_ip"), json_string_or_empty(item, "published"),
            json_string_or_empty(item, "target"), json_string_or_empty(item, "protocol")};
    const char **parts =
        text_match(import, item->valuestring, "^(?:(?:(.+):)?([\\d-]*):)?([\\d-]+)(?:/(\\w+))?$");
    if (parts == NULL) return (struct port){"", "", "", ""};
    return (struct port){parts[1], parts[2], parts[3], parts[4]};
}

static bool can_expose(const struct draft *child, struct port port)
{
    /* Anybody can reach the proxy, so a port that is confined to an address stays a port. */
    if (*port.address != '\0' && !text_among(port.address, ANY_ADDRESSES)) return false;
    return text_among(port.target, HTTP_PORTS) && json_member(child->spec, "expose") == NULL &&
           !text_matches(child->name, "\\.|--");
}

/* A port has the same number on the node as in the child. Only the proxy can hide that number. */
static void convert_port(struct draft *child, struct port port, cJSON *local_labels)
{
    struct import *import = child->import;
    bool is_mapped = strcmp(port.published, port.target) != 0;
    double number = text_integer(port.target, 10);
    bool is_privileged = number < FIRST_UNPRIVILEGED_PORT;
    bool is_exposed = (is_mapped || is_privileged) && can_expose(child, port);
    const char *label = is_exposed ? "http" : text_format(import, "tcp-%s", port.target);
    draft_set_number(child, text_format(import, "ports.%s", label), number, "ports");
    if (is_exposed) {
        draft_set_text(child, "expose", label, "its published port becomes a URL");
        draft_lose(child, *port.published != '\0' ? LOSS_LOST : LOSS_NOTE, "ports",
                   "port %s is reached through the proxy, at the URL that 'brood apply' prints, "
                   "and not at a port of the node",
                   port.target);
        return;
    }
    if (is_privileged)
        draft_set(child, "process.ambient_capabilities",
                  text_split(import, "CAP_NET_BIND_SERVICE", " "), "a port below 1024");
    if (text_among(port.address, LOOPBACK_ADDRESSES) && !list_has(local_labels, label))
        list_append(local_labels, label);
    else if (!text_among(port.address, LOOPBACK_ADDRESSES " " ANY_ADDRESSES) &&
             *port.address != '\0')
        draft_lose(child, LOSS_UNCONFINED, "ports", "port %s is not confined to %s", port.target,
                   port.address);
    if (is_mapped && *port.published != '\0')
        draft_lose(child, LOSS_LOST, "ports",
                   "ports are not mapped, so clients must use port %s instead of %s; for HTTP, "
                   "'expose: %s' gives it a public URL",
                   port.target, port.published, label);
}

void compose_convert_ports(struct draft *child, const cJSON *ports)
{
    struct import *import = child->import;
    if (ports != NULL && !cJSON_IsArray(ports))
        import_fail(import, "%s: 'ports' must be a list", child->original);
    cJSON *local_labels = list_new(import);
    JSON_EACH (item, ports) {
        struct port port = read_port(import, item);
        if (!text_matches(port.target, "^[1-9]\\d{0,4}(-\\d+)?$"))
            import_fail(import, "%s: invalid value for 'ports'", child->original);
        if (import->error != NULL) return;
        bool is_tcp = *port.protocol == '\0' || text_among(port.protocol, "tcp");
        if (is_tcp && strchr(port.target, '-') == NULL) convert_port(child, port, local_labels);
        else
            draft_lose(child, LOSS_LOST, "ports",
                       "%s is not opened, because only single TCP ports are; set 'isolation: "
                       "{network: host}' to listen directly on the node",
                       port.target);
    }
    draft_set(child, "local_ports", local_labels, "these are published on loopback");
}

/* ------------------------------------------------------------------- peers */

/* Returns the lines "NAME=VALUE" of the environment, and a line for each argument. */
static const char *settings_text(const struct draft *child)
{
    struct import *import = child->import;
    cJSON *lines = list_new(import);
    JSON_EACH (item, json_member(child->spec, "env"))
        list_append(lines, text_format(import, "%s=%s", item->string, item->valuestring));
    list_extend(lines, json_member(child->spec, "command"));
    list_extend(lines, json_member_at(child->spec, "image.args"));
    return list_join(import, lines, "\n");
}

/* Returns the port at which `settings` use `name` as a host: "" if they give none, and NULL if they
 * do not use it. */
static const char *find_host(struct import *import, const char *settings, const char *name)
{
    if (strstr(settings, name) == NULL) return NULL;
    const char *escaped = text_keep(import, g_regex_escape_string(name, -1));
    const char **with_port =
        text_match(import, settings, text_format(import, "(?<![\\w.-])%s:(\\d{1,5})\\b", escaped));
    if (with_port != NULL) return with_port[1];
    const char *pattern = text_format(import, "(//|@|(?i:host\\w*)[=\\n])%s(?![\\w.:-])", escaped);
    return text_matches(settings, pattern) ? "" : NULL;
}

static bool is_declared_peer(struct import *import, const cJSON *keys, const char *name)
{
    const cJSON *dependency = json_member(json_member(keys, "depends_on"), name);
    if (dependency != NULL)
        return !text_among(json_string(dependency, "condition"), "service_completed_successfully");
    JSON_EACH (link, json_member(keys, "links"))
        if (g_strcmp0(list_text(text_split(import, link->valuestring, ":"), 0), name) == 0)
            return true;
    return false;
}

void compose_report_peers(const struct compose *compose, struct draft *child, const cJSON *keys)
{
    struct import *import = child->import;
    if (json_member(child->spec, "isolation") != NULL)
        return; /* compose gives it no names either */
    const char *settings = settings_text(child);
    JSON_EACH (other, compose->services) {
        if (other == keys || import->error != NULL) continue;
        const char *port = find_host(import, settings, other->string);
        if (port == NULL && !is_declared_peer(import, keys, other->string)) continue;
        const char *name = import_name(import, other->string);
        const char *number = port != NULL && *port != '\0' ? port : "PORT";
        draft_lose(child, port != NULL ? LOSS_LOST : LOSS_NOTE, "networks",
                   "the host name '%s' does not resolve, and each child has its own network. To "
                   "reach it, give %s 'ports: {tcp-%s: %s}' and 'local_ports: [tcp-%s]', give this "
                   "child 'placement: {same_node_as: %s}' and 'isolation: {allow: "
                   "[\"127.0.0.1:%s\"]}', and let it connect to 127.0.0.1",
                   other->string, name, number, number, number, name, number);
    }
}
