#include "model/arena.h"
#include "raft_fsm/commands/apply.h"
#include "raft_fsm/state_internal.h"
#include <string.h>

#define ENTRY_MAGIC 0x31646f6f7262u /* "brood1" in memory */

static void put_number(uint8_t *at, uint64_t value)
{
    for (int i = 0; i < 8; i++)
        at[i] = (uint8_t)(value >> (8 * i));
}

static uint64_t get_number(const uint8_t *at)
{
    uint64_t value = 0;
    for (int i = 0; i < 8; i++)
        value |= (uint64_t)at[i] << (8 * i);
    return value;
}

static size_t padded(size_t size)
{
    return (size + 7) & ~(size_t)7;
}

size_t entry_size(const Brood__Command *command)
{
    return ENTRY_HEADER_SIZE + padded(brood__command__get_packed_size(command));
}

void entry_pack(const Brood__Command *command, uint64_t proposer, uint64_t sequence, uint8_t *entry)
{
    size_t size = brood__command__pack(command, entry + ENTRY_HEADER_SIZE);
    memset(entry + ENTRY_HEADER_SIZE + size, 0, padded(size) - size);
    put_number(entry, ENTRY_MAGIC);
    entry_set_proposer(entry, proposer, sequence);
    put_number(entry + 24, size);
}

void entry_set_proposer(uint8_t *entry, uint64_t proposer, uint64_t sequence)
{
    put_number(entry + 8, proposer);
    put_number(entry + 16, sequence);
}

bool entry_read_header(const uint8_t *entry, size_t size, struct entry_header *header)
{
    if (size < ENTRY_HEADER_SIZE || get_number(entry) != ENTRY_MAGIC) return false;
    uint64_t inside = get_number(entry + 24);
    if (inside > size - ENTRY_HEADER_SIZE) return false;
    header->proposer = get_number(entry + 8);
    header->sequence = get_number(entry + 16);
    header->size = inside;
    return true;
}

/* Notes that a proposer's command is being applied; false when it was before. Sequences of one
 * proposer only grow in the log, because it has one batch in flight at a time. Of many proposers
 * the one unheard for longest is forgotten. */
static bool proposer_advance(struct state *state, const struct entry_header *header)
{
    size_t oldest = 0;
    for (size_t i = 0; i < state->proposer_count; i++) {
        struct proposer *known = &state->proposers[i];
        if (known->session == header->proposer) {
            if (header->sequence <= known->sequence) return false;
            known->sequence = header->sequence;
            known->revision = state->revision;
            return true;
        }
        if (known->revision < state->proposers[oldest].revision) oldest = i;
    }
    if (state->proposer_count < PROPOSERS_MAX) oldest = state->proposer_count++;
    state->proposers[oldest] = (struct proposer){
        .session = header->proposer, .sequence = header->sequence, .revision = state->revision};
    return true;
}

bool state_apply_entry(struct state *state, const uint8_t *entry, size_t size,
                       struct apply_result *result)
{
    struct entry_header header;
    struct arena arena;
    memset(result, 0, sizeof *result);
    if (!entry_read_header(entry, size, &header)) return false;
    arena_begin(&arena);
    Brood__Command *command =
        brood__command__unpack(&arena.allocator, header.size, entry + ENTRY_HEADER_SIZE);
    if (command == NULL) {
        arena_end(&arena);
        return false;
    }
    if (proposer_advance(state, &header)) {
        state_apply(state, command, result);
    } else {
        state->revision += 1;
        result->revision = state->revision;
        fault_set(&result->fault, FAULT_CONFLICT, "", "this command has been applied before");
    }
    arena_end(&arena); /* the state has copied what it keeps */
    return true;
}
