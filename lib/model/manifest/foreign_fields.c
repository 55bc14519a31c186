#include "lib/model/manifest/foreign_fields.h"
#include <glib.h>

#define SPEC "ChildSpec"
#define CHECK "Ready Health"

static const struct foreign_field entries[] = {
    {SPEC, "replicas instances numprocs scale", "count", NULL},
    {SPEC, "cmd args exec entrypoint execstart script", "command", NULL},
    {SPEC, "containername", "name", NULL},
    {SPEC, "environment", "env", NULL},
    {SPEC, "envfile environmentfile envfrom", "env_files",
     "write 'env_files: [/PATH]', with the absolute path of a file on the node"},
    {SPEC, "directory workdir workingdir workingdirectory", "cwd", NULL},
    {SPEC, "restartpolicy autorestart", "restart", NULL},
    {SPEC, "restartsec", NULL, "write 'backoff: {min: 5s}'"},
    {SPEC, "stopgraceperiod stoptimeout killtimeout timeoutstopsec terminationgraceperiodseconds",
     "shutdown", NULL},
    {SPEC, "killsignal", "stop_signal", NULL},
    {SPEC, "timeout runtimemaxsec activedeadlineseconds", "time_limit", NULL},
    {SPEC, "periodic oncalendar", "schedule", NULL},
    {SPEC, "idletimeout autostopmachines scaletozero", NULL,
     "write 'count: on_demand' and 'on_demand: {idle: 30s}'"},
    {SPEC, "release releasecommand predeploy migrate", NULL,
     "add a job with 'restart: temporary', and write 'after: {JOB: completed}' here"},
    {SPEC, "host hosts hostname domain domains ingress routes", NULL,
     "write 'expose: {hosts: [www.example.com]}'"},
    {SPEC, "description", NULL, "write 'meta: {description: TEXT}'"},
    {SPEC, "source src", NULL,
     "only the command line reads a local directory, with 'source: PATH'; the API takes "
     "'artifacts'"},
    {SPEC, "resources", "limits", NULL},
    {SPEC, "memlimit memorymax cpu cpus cpuquota ulimits limitnofile", NULL,
     "write 'limits: {memory: 512M, cpu_millis: 500, nofile: 4096}'"},
    {SPEC, "healthcheck livenessprobe check", "health", NULL},
    {SPEC, "readiness readinessprobe startupprobe", "ready", NULL},
    {SPEC, "labels annotations", "meta", NULL},
    {SPEC, "constraint constraints nodeselector affinity", NULL, "use 'placement.require'"},
    {SPEC, "dependson requires wants", NULL,
     "write 'after: {NAME: ready}', or 'after: {NAME: completed}' for a job such as a migration"},
    {SPEC, "execstartpre execstartpost execstop initcontainers lifecycle", NULL, "use 'hooks'"},
    {SPEC, "deploy strategy updateconfig", NULL, "use 'count', 'update' and 'limits'"},
    {SPEC, "expose network networks", "ports", "write 'ports: {http: 8080}'"},
    {SPEC, "dynamicuser privatenetwork isolate isolated", "isolation", NULL},
    {SPEC, "volumes volumemounts statedirectory", NULL, "use ${BROOD_DATA_DIR} or 'directories'"},
    {SPEC, "build driver containers template", NULL,
     "name a program in 'command', or a container image that has been built in 'image'"},
    {"Release", "services processes programs apps tasks", "children",
     "write a list of specs with names, 'children: [{name: web, ...}]', or use 'brood import'"},
    {"Release", "app project", "application", NULL},
    {"Artifact", "fromfile file source", NULL,
     "use 'text'; only the command line reads a local file, with 'from_file: PATH'"},
    {"Limits", "cpu cpus", NULL, "use 'cpu_millis', where 1000 is one core"},
    {CHECK, "test exec", "type", "write 'type: command' and 'command: [PROGRAM, ...]'"},
    {CHECK, "http httpget url", "type", "write 'type: http', 'port: LABEL' and 'path: /PATH'"},
    {CHECK, "tcp tcpsocket", "type", "write 'type: tcp' and 'port: LABEL'"},
    {CHECK, "host header httpheaders", NULL, "write 'headers: {Host: example.com}'"},
    {CHECK, "timeoutseconds", "timeout", NULL},
    {"Ready", "interval periodseconds retries failurethreshold initialdelayseconds", NULL,
     "remove it: 'ready' is repeated until its 'timeout', and 'health' is the periodic check"},
    {"Health", "periodseconds", "interval", NULL},
    {"Health", "retries failurethreshold", "failures", NULL},
    {"Health", "initialdelayseconds", "start_period", NULL},
    {"UpdatePolicy", "parallelism maxunavailable", "max_parallel", NULL},
    {"UpdatePolicy", "minhealthytime minreadyseconds monitor", "stable", NULL},
    {"UpdatePolicy", "healthydeadline progressdeadline", "deadline", NULL},
    {"UpdatePolicy", "autorevert failureaction", NULL, "write 'on_failure: rollback'"},
    {"UpdatePolicy", "maxsurge order", NULL, "write 'start_first: true'"},
    {"Schedule", "concurrencypolicy", "overlap", NULL},
    {"Type", "exec script cmd", "command", NULL},
    {"RestartPolicy", "always unlessstopped true", "permanent", NULL},
    {"RestartPolicy", "onfailure unexpected", "transient", NULL},
    {"RestartPolicy", "no never false", "temporary", NULL},
};

static bool is_among(const char *words, const char *word)
{
    g_auto(GStrv) list = g_strsplit(words, " ", -1);
    return g_strv_contains((const char *const *)list, word);
}

const struct foreign_field *foreign_field_find(const char *type, const char *word)
{
    g_autoptr(GString) plain = g_string_new(NULL);
    for (; *word != '\0'; word++)
        if (*word != '_' && *word != '-') g_string_append_c(plain, g_ascii_tolower(*word));
    for (size_t i = 0; i < G_N_ELEMENTS(entries); i++)
        if (is_among(entries[i].types, type) && is_among(entries[i].words, plain->str))
            return &entries[i];
    return NULL;
}
