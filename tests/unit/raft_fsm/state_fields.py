"""Generates the C code that lists every value in a `struct state`; see state_values.h.

Usage: state_fields.py SOURCE_DIRECTORY

It reads the struct definitions, and follows the members from `struct state`. A new number, string,
message or struct is therefore included automatically. Any other new member, such as a container,
makes the test fail until it has an entry in RULES or in NOT_STORED.
"""

import pathlib
import re
import sys

SOURCES = [
    "raft_fsm/store/*.[ch]",
    "lib/model/inbox.h",
    "lib/model/stored_state.[ch]",
    "lib/model/saved_files.h",
]

# Members that may differ after a restore, by reason. Reference counts are left out too.
NOT_STORED = {
    "a cache": """
        child_record.rendered_child child_record.rendered_name workload.converged
        state.strings state.unconverged state.impaired state.pruned_ms state.penalised""",
    "used only while a command is applied": """
        state.caller state.made state.touched_sidecars state.touched_surges
        state.touched_places state.touched_watches state.restarting
        workloads.retired workloads.touched_nodes
        waiting_moves.touched rollouts.touched rollouts.acting
        rollout.touched_first rollout.touched_end rollout.changed step.touched
        keys.asleep key_totals.asleep state.begun_steps dependents.touched
        inbox.arrival_index inbox.arrival_number""",
    "points to values that are listed elsewhere": """
        step.change change.rollout rollout.names rollout.policies idempotency.link
        retained_locations.claims key_table.inboxes""",
    "an index that the invariants compare with a new one": """
        rollout.index state.availability workloads.replica_counts state.inboxes""",
    "local to one server": """
        state.kills state.routes_index tokens.index events.size_max events.first events.end
        event.assignment event.frees_place event.of_worker node_slot.progress_ms keys.dropped
        state.files_journal""",
}

# Structs that are computed from these members by the same code before and after a restore.
DERIVED = {"spec": ["packed"]}


def each(loop, element):
    """Lists each `item` of a loop. `element` is the name of a struct, "message" or "text"."""
    return f"{loop} VISIT({element}, item);"


def tree(element):
    return each("EACH_TREE_VALUE (const void, item, $)", element)


def pointers(element):
    return each("EACH_POINTER (const void, item, $)", element)


def queue(element):
    return each("EACH_LINKED (const void, item, $.head)", element)


def array(element, count):
    return f"for (size_t i = 0; i < it->{count}; i++) VISIT({element}, &$[i]);"


# An index refers to records that are listed elsewhere, so only its size is compared.
TREE_INDEX = "NUMBER(g_tree_nnodes($));"
HASH_INDEX = "NUMBER(g_hash_table_size($));"
LAYER_INDEXES = "for (int i = 0; i < LAYERS; i++) NUMBER(g_hash_table_size($[i]));"
STRINGS = "for (char **item = $; item != NULL && *item != NULL; item++) VISIT(text, *item);"

# The code for members whose type does not say enough. `it` is the struct, and $ is the member.
RULES = {
    "application.entries": each("EACH_REPEATED (const void, item, it, entries)", "release_entry"),
    "application.name": "VISIT(text, $);",
    "application.releases": each("EACH_REPEATED (const void, item, it, releases)", "release"),
    "applications.all": each(
        "struct name_cursor at = name_set_after($, NULL); "
        "for (const void *item; (item = application_of_name(name_cursor_next(&at))) != NULL;)",
        "application",
    ),
    "applications.by_rollout": "NUMBER(name_set_count($));",
    "blobs.records": tree("message"),
    "blobs.uses": HASH_INDEX,
    "canary_state.canaries": each("if ($ != NULL) EACH_TREE_KEY (const char, item, $)", "text"),
    "child_record.is_worker": "VISIT(text, child_key(it));",
    "child_record.ports": array("child_port", "port_count"),
    "dependents.edges": TREE_INDEX,
    "dependents.suspended": TREE_INDEX,
    "rollout.changes": array("change", "change_count"),
    "rollout.order": STRINGS,
    "rollout.steps": array("step", "step_count"),
    "rollout.supervisors_before": pointers("message"),
    "rollouts.active": TREE_INDEX,
    "rollouts.all": each("EACH_TREE_KEY (const void, item, $)", "rollout"),
    "rollouts.blocked": TREE_INDEX,
    "rollouts.changes": LAYER_INDEXES,
    "rollouts.ended": TREE_INDEX,
    "rollouts.removals": TREE_INDEX,
    "rollouts.steps": LAYER_INDEXES,
    "event.name_bytes": "VISIT(text, it->name);",
    "events.ring": "for (uint64_t i = it->first; i < it->end; i++) VISIT(event, events_at(it, i));",
    "external_names.by_name": tree("name_refresh"),
    "external_names.by_refresh": TREE_INDEX,
    "external_names.failing": TREE_INDEX,
    "inbox.messages": pointers("message"),
    "state.groups": TREE_INDEX,
    "key_record.name": "VISIT(text, $); VISIT(text, key_text(it));",
    "key_table.blobs": HASH_INDEX,
    "key_table.by_home": TREE_INDEX,
    "key_table.by_node": HASH_INDEX,
    "key_table.claims": TREE_INDEX,
    "key_table.copies": HASH_INDEX,
    "key_table.deleted": each(
        "struct name_cursor gone = name_set_after($, NULL);"
        "for (const void *item; (item = key_of_name(name_cursor_next(&gone))) != NULL;)",
        "key_record",
    ),
    "key_table.deletions": "NUMBER(name_set_count($));",
    "key_table.indexes": "for (int i = 0; i < KEY_INDEXES; i++) NUMBER(name_set_count($[i]));",
    "key_table.keys": each(
        "struct name_cursor at = name_set_after($, NULL); "
        "for (const void *item; (item = key_of_name(name_cursor_next(&at))) != NULL;)",
        "key_record",
    ),
    "key_table.unsaved": TREE_INDEX,
    "keys.awaited": TREE_INDEX,
    "keys.crowded": TREE_INDEX,
    "keys.removed": tree("key_table"),
    "keys.tables": tree("key_table"),
    "node_slot.assigned": TREE_INDEX,
    "node_slot.penalties": pointers("message"),
    "retained_locations.by_name": HASH_INDEX,
    "retained_locations.order": queue("message"),
    "saved_files.packed": "BYTES($, it->size);",
    "rollouts.numbers": HASH_INDEX,
    "workloads.all": each("EACH_WORKLOAD (item, workload_set_walk($, NULL))", "workload"),
    "workload.name": "VISIT(text, $);",
    "workloads.by_supervisor": HASH_INDEX,
    "workloads.services": "NUMBER(name_set_count($));",
    "workloads.downloaded": "NUMBER(name_set_count($));",
    "workloads.per_node": "NUMBER(name_set_count($));",
    "worker_places.alarms": TREE_INDEX,
    "worker_places.awaited": TREE_INDEX,
    "worker_places.failing": TREE_INDEX,
    "worker_places.requested": TREE_INDEX,
    "worker_places.with_alarm": TREE_INDEX,
    "worker_places.unready": TREE_INDEX,
    "spec.packed": "BYTES($, it->size);",
    "state.child_events": each(
        "EACH_TREE_VALUE (const GPtrArray, kept, $) EACH_POINTER (const void, item, kept)", "event"
    ),
    "state.children": each("EACH_CHILD (item, child_map_walk($, NULL))", "child_record"),
    "state.claims": TREE_INDEX,
    "state.exposed": TREE_INDEX,
    "state.sidecars": TREE_INDEX,
    "state.idempotency": HASH_INDEX,
    "state.idempotency_order": queue("idempotency"),
    "state.memory": HASH_INDEX,
    "state.names": HASH_INDEX,
    "state.node_names": HASH_INDEX,
    "state.nodes": tree("node_slot"),
    "state.nodes_by_session": TREE_INDEX,
    "state.proposers": array("proposer", "proposer_count"),
    "state.removed_servers": "BYTES($->data, $->len * sizeof(uint64_t));",
    "state.schedules": TREE_INDEX,
    "state.secrets": tree("message"),
    "state.secrets_keys": STRINGS,
    "state.servers": pointers("message"),
    "state.former_servers": pointers("text"),
    "state.machines": tree("message"),
    "state.strays": tree("message"),
    "state.supervisors": tree("supervisor_slot"),
    "stored_state.archive": "BYTES($, receipt_archive_size($));",
    "stored_state.data": "BYTES($, it->text_size + it->receipts_size + 1);",
    "supervisor_slot.by_node": HASH_INDEX,
    "supervisor_slot.children": "NUMBER(name_set_count($));",
    "tokens.by_hash": HASH_INDEX,
    "tokens.by_id": tree("token_record"),
    "waiting_moves.all": TREE_INDEX,
    "waiting_moves.by_peers": TREE_INDEX,
}

NUMBER = r"(bool|g?u?int|unsigned|size_t|u?int\d+_t|enum \w+|Brood__\w+)"
# The code for all other members, by a pattern for their type.
TYPES = {
    NUMBER: "NUMBER($);",
    NUMBER + r"\[.+\]": "BYTES($, sizeof $);",
    r"char(\*|\[.+\])": "VISIT(text, $);",
    r"Brood__\w+\*": "VISIT(message, $);",
    r"struct (\w+)\*": r"VISIT(\1, $);",
    r"struct (\w+)": r"VISIT(\1, &$);",
}


def read_structs(root):
    """Returns the file and the body of each struct, by name."""
    structs = {}
    for pattern in SOURCES:
        for path in sorted(root.glob(pattern)):
            text = re.sub(r"/\*.*?\*/", "", path.read_text(encoding="utf-8"), flags=re.S)
            for name, body in re.findall(r"^struct (\w+) \{(.*?)^\};", text, re.S | re.M):
                structs[name] = (path.relative_to(root), body)
    return structs


def members(body):
    """Yields the name and the type of each member."""
    for declaration in re.sub(r"\bconst\b", "", body).split(";")[:-1]:
        base, rest = re.fullmatch(r"\s*((?:struct |enum )?\w+)(.*)", declaration, re.S).groups()
        for declarator in rest.split(","):
            match = re.fullmatch(r"(\**)(\w+)(\[.*\])?(:\d+)?", "".join(declarator.split()))
            if match is None:
                sys.exit(f"cannot parse the member '{declaration.strip()}'")
            yield match[2], base + match[1] + (match[3] or "")


def code_for(field, type_name, structs):
    if field in RULES:
        return RULES[field]
    for pattern, code in TYPES.items():
        match = re.fullmatch(pattern, type_name)
        if match and (not type_name.startswith("struct ") or match[1] in structs):
            return match.expand(code)
    return "NO_RULE();"


def stored_members(struct, body):
    not_stored = " ".join(NOT_STORED.values()).split()
    for name, type_name in members(body):
        is_derived = struct in DERIVED and name not in DERIVED[struct]
        if name != "references" and not is_derived and f"{struct}.{name}" not in not_stored:
            yield name, type_name


def main():
    structs = read_structs(pathlib.Path(sys.argv[1]))
    reached = ["state"]
    includes, declarations, functions, fields = set(), [], [], []
    for struct in reached:
        path, body = structs[struct]
        if path.suffix == ".h":
            includes.add(f'#include "{path}"')
        else:  # C allows an identical definition of a private struct in another file
            declarations.insert(0, f"struct {struct} {{{body}}};")
        head = (
            f"static void visit_{struct}(GArray *values, size_t field, const struct {struct} *it)"
        )
        declarations.append(head + ";")
        functions += [head, "{", "    if (it == NULL) return;", "    STRUCT();"]
        for name, type_name in stored_members(struct, body):
            code = code_for(f"{struct}.{name}", type_name, structs).replace("$", f"it->{name}")
            functions += [f"    field = {len(fields)};", "    " + code]
            fields.append(f'    "{struct}.{name}",')
            for visited in re.findall(r"VISIT\((\w+)", code):
                if visited in structs and visited not in reached:
                    reached.append(visited)
        functions.append("}")
    names = ["const char *const state_field_names[] = {", *fields, "    NULL};"]
    print(*sorted(includes), *declarations, *functions, *names, sep="\n")


if __name__ == "__main__":
    main()
