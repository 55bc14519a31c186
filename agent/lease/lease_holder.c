#include "agent/lease/lease_holder.h"
#include "agent/lease/decide/vouch_log.h"
#include "agent/processes/warden_link.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/log/trace.h"
#include "lib/base/message.h"

struct lease_holder {
    struct lease_holder_options options;
    struct lease lease;
    Brood__LeaseParameters *parameters; /* NULL: none yet */
    bool parameters_of_session;         /* they were received in this session */
    unsigned parameters_sent;           /* messages to the warden under these parameters, up to 2 */
    bool parameters_applied;
    /* From the last grant of this session. */
    uint64_t leader_term, stamp_ms, stamp_received_ms, round_trip_ms;
    struct vouches vouches;
    struct vouch_log given; /* to other nodes */
    bool in_outage;         /* witnesses have made the last extension */
    struct deadline timer;
};

/* ---------------------------------------------------------------- the warden */

Brood__LeaseNote *lease_note_unpack(const struct warden_lease *message)
{
    struct fault fault;
    if (message->note_size > sizeof message->note) return NULL;
    message_autofree Brood__LeaseNote *note =
        brood__lease_note__unpack(NULL, (size_t)message->note_size, message->note);
    if (note == NULL || note->parameters == NULL ||
        !lease_parameters_check(note->parameters, "", &fault))
        return NULL;
    return g_steal_pointer(&note);
}

struct lease lease_of_message(const struct warden_lease *message)
{
    message_autofree Brood__LeaseNote *note = lease_note_unpack(message);
    struct lease lease = {0};
    if (note == NULL) return lease;
    lease_set_parameters(&lease, note->parameters);
    lease.granted_ms = note->granted_ms;
    lease.end_ms = message->end_ms;
    return lease;
}

static struct warden_lease message_without_note(const struct lease *lease)
{
    return (struct warden_lease){.header = warden_header(WARDEN_LEASE, sizeof(struct warden_lease)),
                                 .end_ms = lease->end_ms,
                                 .lease_ms = lease->lease_ms,
                                 .fence_suspended = lease->fence_suspended};
}

static struct lease_view view_of(const struct lease_holder *holder)
{
    struct lease_view view = {.lease = holder->lease,
                              .message = message_without_note(&holder->lease),
                              .vouches = holder->vouches,
                              .in_outage = holder->in_outage};
    Brood__LeaseNote note = BROOD__LEASE_NOTE__INIT;
    Brood__LeaseParameters parameters;
    if (holder->parameters != NULL) {
        parameters = *holder->parameters;
        parameters.n_node_networks = 0; /* they would not fit, and the next session gets them */
        note.parameters = &parameters;
    }
    MESSAGE_SET(&note, granted_ms, holder->lease.granted_ms);
    MESSAGE_SET(&note, in_outage, holder->in_outage);
    if (holder->options.records_stale != NULL && *holder->options.records_stale)
        MESSAGE_SET(&note, records_stale, true);
    if (holder->options.socket != NULL) witness_socket_fill_note(holder->options.socket, &note);
    /* lease_parameters_check bounds the size of the parameters. */
    g_assert(brood__lease_note__get_packed_size(&note) <= sizeof view.message.note);
    view.message.note_size = (uint32_t)brood__lease_note__pack(&note, view.message.note);
    return view;
}

/* New parameters are sent twice. The warden handles one message at a time, so when it has read
 * both, it has acted on the first. */
static void publish(struct lease_holder *holder)
{
    struct lease_view view = view_of(holder);
    do {
        if (!warden_send_lease(holder->options.warden, &view.message)) break;
        holder->parameters_sent = MIN(holder->parameters_sent + 1, 2);
    } while (holder->parameters_sent < 2);
    holder->options.changed(&view, holder->options.data);
}

/* ---------------------------------------------------------------- witnesses */

static const Brood__LeaseParameters *get_parameters(void *data)
{
    const struct lease_holder *holder = data;
    return holder->parameters;
}

static bool on_vouch_request(const struct witness_packet *request, void *data)
{
    struct lease_holder *holder = data;
    uint64_t now_ms = clock_boot_ms();
    if (*holder->options.leaving) return false;
    /* The next warden may have started another agent, whose reports would not include this. */
    if (warden_is_gone(holder->options.warden)) return false;
    return vouch_log_request(&holder->given, &holder->lease, request->straggler, now_ms);
}

static void record_response(struct lease_holder *holder, unsigned slot, uint64_t sent_ms,
                            bool vouched)
{
    uint64_t now_ms = clock_boot_ms();
    vouches_record_response(&holder->vouches, slot, sent_ms, vouched);
    if (!lease_vouched(&holder->lease, vouches_quorum_ms(&holder->vouches, holder->parameters),
                       now_ms)) {
        /* Without grants, nothing else would update the view's witnesses. */
        if (now_ms >= holder->lease.granted_ms + lease_overdue_ms(&holder->lease)) {
            struct lease_view view = view_of(holder);
            holder->options.changed(&view, holder->options.data);
        }
        return;
    }
    if (!holder->in_outage)
        g_warning(
            "no leader is renewing the lease; witnesses extend it, and children keep running");
    holder->in_outage = true;
    trace_record(TRACE_LEASE, "vouched left_ms=%lld", (long long)(holder->lease.end_ms - now_ms));
    publish(holder);
}

static void send_request(struct lease_holder *holder, unsigned slot, bool is_probe, uint64_t now_ms)
{
    holder->vouches.slots[slot].sent_ms = now_ms;
    if (g_str_equal(lease_parameters_witness(holder->parameters, slot)->name,
                    holder->options.node)) {
        /* Not recorded: a node's own report never counts towards its loss. */
        record_response(holder, slot, now_ms, !is_probe && lease_may_vouch(&holder->lease, now_ms));
    } else if (holder->options.socket != NULL) {
        const struct witness_packet request = {
            .kind = is_probe ? WITNESS_PROBE : WITNESS_REQUEST,
            .slot = slot,
            .sent_ms = now_ms,
            .straggler = holder->in_outage ? straggler_tag(holder->options.node) : 0};
        witness_socket_send(holder->options.socket, &request);
    }
}

/* Sends the requests that are due, and sets the timer. */
static void tick(void *data)
{
    struct lease_holder *holder = data;
    uint64_t now_ms = clock_boot_ms(), next_ms = UINT64_MAX;
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        if (lease_parameters_witness(holder->parameters, slot) == NULL) continue;
        struct vouches_due due = vouches_next(&holder->vouches, slot, &holder->lease, now_ms);
        if (due.at_ms <= now_ms) {
            send_request(holder, slot, due.is_probe, now_ms);
            due = vouches_next(&holder->vouches, slot, &holder->lease, now_ms);
        }
        next_ms = MIN(next_ms, due.at_ms);
    }
    deadline_set(&holder->timer, next_ms);
    /* Requests without a response change the view too. */
    if (now_ms >= lease_needs_witnesses_at_ms(&holder->lease)) {
        struct lease_view view = view_of(holder);
        holder->options.changed(&view, holder->options.data);
    }
}

static void on_response(const struct witness_packet *response, void *data)
{
    record_response(data, response->slot, response->sent_ms, response->kind == WITNESS_VOUCHED);
    tick(data); /* the next requests depend on the end of the lease */
}

/* ---------------------------------------------------------------- the leader */

const struct lease *lease_holder_lease(const struct lease_holder *holder)
{
    return &holder->lease;
}

void lease_holder_new_session(struct lease_holder *holder)
{
    holder->parameters_of_session = false;
}

void lease_holder_fill_request(struct lease_holder *holder, Brood__LeaseRequest *request,
                               Brood__WitnessReport *report)
{
    if (!holder->parameters_of_session) return;
    uint64_t now_ms = clock_boot_ms();
    if (!holder->parameters_applied)
        holder->parameters_applied =
            holder->parameters_sent == 2 && warden_has_read_lease(holder->options.warden);
    MESSAGE_SET(request, parameters_version, holder->parameters->version);
    MESSAGE_SET(request, parameters_applied, holder->parameters_applied);
    request->unreachable = vouches_unreachable(&holder->vouches, holder->parameters, now_ms);
    request->has_unreachable = request->unreachable != 0;
    vouch_log_expire(&holder->given, &holder->lease, now_ms);
    request->stragglers = holder->given.tags;
    request->n_stragglers = holder->given.count;
    brood__witness_report__init(report);
    MESSAGE_SET(report, term, holder->leader_term);
    MESSAGE_SET(report, stamp_ms, holder->stamp_ms);
    MESSAGE_SET(report, since_stamp_ms, now_ms - holder->stamp_received_ms);
    MESSAGE_SET(report, round_trip_ms, holder->round_trip_ms);
    MESSAGE_SET(report, received_ms, holder->stamp_received_ms);
    MESSAGE_SET(report, since_vouch_ms, now_ms - holder->given.any_ms);
    request->witness = report;
}

static void set_parameters(struct lease_holder *holder, const Brood__LeaseParameters *parameters)
{
    vouches_change_parameters(&holder->vouches, holder->parameters, parameters);
    message_free(holder->parameters);
    holder->parameters = message_copy(&parameters->base);
    holder->parameters_sent = 0;
    holder->parameters_applied = false;
    lease_set_parameters(&holder->lease, parameters);
    holder->lease.fence_suspended = parameters->fence_suspended &&
                                    lease_parameters_is_unfenced(parameters, holder->options.node);
    if (lease_parameters_find_witness(parameters, holder->options.node) != NULL)
        lease_set_witness(&holder->lease);
}

bool lease_holder_apply_grant(struct lease_holder *holder, const Brood__LeaseGrant *grant,
                              uint64_t sent_ms)
{
    struct fault fault;
    bool has_parameters = grant->parameters != NULL
                              ? lease_parameters_check(grant->parameters, "", &fault)
                              : holder->parameters_of_session;
    if (!has_parameters || grant->duration_ms <= 0) return false;
    uint64_t now_ms = clock_boot_ms();
    /* Another machine may have had this node's name, and vouched under it, until a moment ago. */
    if (!holder->parameters_of_session && now_ms >= holder->lease.end_ms)
        holder->given.any_ms = now_ms;
    if (grant->parameters != NULL) set_parameters(holder, grant->parameters);
    bool is_first = !holder->parameters_of_session;
    holder->parameters_of_session = true;
    holder->leader_term = grant->term;
    holder->stamp_ms = grant->stamp_ms;
    holder->stamp_received_ms = now_ms;
    holder->round_trip_ms = now_ms - sent_ms;
    vouch_log_set_revoked(&holder->given, grant->revoked_stragglers, grant->n_revoked_stragglers);
    lease_granted(&holder->lease, sent_ms, (uint64_t)grant->duration_ms);
    if (holder->in_outage) g_message("a leader is renewing the lease again");
    holder->in_outage = false;
    publish(holder);
    if (is_first) warden_send_header(holder->options.warden, WARDEN_GRANTED);
    tick(holder);
    return true;
}

/* ---------------------------------------------------------------- opening and closing */

struct lease_holder *lease_holder_open(uv_loop_t *loop, const struct lease_holder_options *options)
{
    struct lease_holder *holder = g_new0(struct lease_holder, 1);
    holder->options = *options;
    holder->given.any_ms = clock_boot_ms(); /* the previous agent may have vouched until now */
    deadline_open(&holder->timer, loop, tick, holder);
    const struct witness_socket_hooks hooks = {holder, get_parameters, on_vouch_request,
                                               on_response};
    if (options->socket != NULL) witness_socket_start(options->socket, loop, &hooks);
    message_autofree Brood__LeaseNote *note = lease_note_unpack(&options->inherited);
    if (note == NULL) return holder;
    set_parameters(holder, note->parameters);
    holder->lease.granted_ms = note->granted_ms;
    holder->lease.end_ms = options->inherited.end_ms;
    holder->in_outage = note->in_outage;
    publish(holder);
    tick(holder);
    return holder;
}

void lease_holder_close(struct lease_holder *holder)
{
    if (holder == NULL) return;
    witness_socket_close(holder->options.socket);
    message_free(holder->parameters);
    deadline_close_and_free(&holder->timer);
}

bool lease_holder_give_up(struct lease_holder *holder)
{
    /* The warden reads all of an agent's messages before it starts the next agent. */
    struct warden_lease message = message_without_note(&holder->lease);
    bool given_up = true;
    if (holder->parameters != NULL) {
        bool is_sent = warden_send_lease(holder->options.warden, &message);
        given_up = is_sent || warden_is_gone(holder->options.warden);
    }
    lease_holder_close(holder);
    return given_up;
}
