/* release_text.h — how applications and their releases are printed for people. */
#ifndef BROOD_CLI_OUTPUT_RELEASE_TEXT_H
#define BROOD_CLI_OUTPUT_RELEASE_TEXT_H

#include "cli/output/columns.h"
#include "lib/model/schema/api.pb-c.h"

/* Pure. Returns a text such as "3 (commit 9fceb02a, Fix the cart)" that is fit for a terminal, or
 * "" if `release` is NULL. Free it with g_free. */
char *release_text(const Brood__ReleaseLabel *release);

/* Adds a cell such as "3,4". */
void cell_release_numbers(struct table *table, Brood__ReleaseLabel *const *releases, size_t count);
/* Adds a cell such as "migrate ran, seed not run". */
void cell_job_results(struct table *table, Brood__ReleaseJob *const *jobs, size_t count);

/* Returns an empty table of workloads, for table_free. */
struct table *workload_table_new(void);
void workload_table_add(struct table *table, const char *application,
                        const Brood__ApplicationWorkload *workload);

/* Prints which releases an application runs, what its jobs did, and the names of its secrets. */
void show_application(const Brood__Application *application);

#endif
