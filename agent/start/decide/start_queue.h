/* start_queue.h — decides which starts of a node may begin, so that they do not compete for its
 * processors (docs/design/processes.md#admission). Pure: the caller (start_admission.c or a test)
 * supplies the observations of processes, and the time in milliseconds.
 *
 * A start is in the queue from its arrival until it is ready or has ended. It first waits in the
 * line of its service. Once admitted, it holds a place while it computes. Processor time is in
 * thousandths of a core. A name has at most one start, and unknown names are ignored. */
#ifndef BROOD_AGENT_START_DECIDE_START_QUEUE_H
#define BROOD_AGENT_START_DECIDE_START_QUEUE_H

#include <glib.h>
#include <stdint.h>

struct start_request {
    const char *name, *line; /* copied */
    uint64_t epoch;          /* the order within the line */
    uint32_t millicores;     /* its CPU limit; 0: none */
    bool has_failed;         /* its previous start or process has */
};

struct start_queue;
/* It assumes one core until it is told otherwise. */
struct start_queue *start_queue_new(void);
void start_queue_free(struct start_queue *queue);
void start_queue_set_capacity(struct start_queue *queue, uint32_t millicores);

/* Returns whether the start is admitted at once. Otherwise start_queue_admit returns it later. */
bool start_queue_add(struct start_queue *queue, const struct start_request *request,
                     uint64_t now_ms);
/* Adds a start whose process exists already. */
void start_queue_adopt(struct start_queue *queue, const struct start_request *request,
                       uint64_t now_ms);
/* Admits the next start and returns its name, which is valid until its removal. Returns NULL if
 * none may begin now. */
const char *start_queue_admit(struct start_queue *queue, uint64_t now_ms);

enum start_end { START_END_READY, START_END_FAILED };
void start_queue_remove(struct start_queue *queue, const char *name, enum start_end end,
                        uint64_t now_ms);

bool start_queue_has(const struct start_queue *queue, const char *name);
bool start_queue_is_empty(const struct start_queue *queue);

/* Records that a visitor waits for the start. Returns whether other starts delay it, and then sets
 * `*position` to that in its line, from 1, or to 0 if it has been admitted. Cost: O(log n). */
bool start_queue_await(struct start_queue *queue, const char *name, uint64_t now_ms,
                       uint32_t *position);

/* The functions must not change the queue. */
struct start_review {
    void *data;
    /* The start has lost this much more time to other starts. */
    void (*delayed)(const char *name, uint64_t lost_ms, void *data);
    /* Its processes should be examined for start_queue_observe. May be NULL. */
    void (*examine)(const char *name, void *data);
};
/* Lets time pass for the admitted starts, which may free places. Cost: O(admitted starts). */
void start_queue_review(struct start_queue *queue, uint64_t now_ms,
                        const struct start_review *review);
/* When the next review is due; UINT64_MAX: none is. */
uint64_t start_queue_review_ms(const struct start_queue *queue);
/* `was_active`: one of its threads was running, or waiting for a processor or in the kernel. */
void start_queue_observe(struct start_queue *queue, const char *name, bool was_active,
                         uint64_t now_ms);

#endif
