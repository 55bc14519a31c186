"""The promises in the first table of tests/README.md, and their tests.

A failed assertion in a test that attacks a promise may mean that the promise is broken, so the gate
never repeats it. ./runtests runs the basic scenarios."""

import typing

SYSTEM, E2E = "tests/system/", "tests/system/e2e/"


class Promise(typing.NamedTuple):
    attacked_by: tuple  # parts of node ids, besides the files of the basic scenarios
    basic: dict  # by their file in tests/system: names of functions, without "test_"


# These attack all promises.
GENERAL = (
    f"{SYSTEM}product/",
    f"{SYSTEM}pressure/",
    "tests/simulation/",
    f"{E2E}api/test_one_client",
)

PROMISES = {
    "At most one instance": Promise(
        (
            f"{SYSTEM}partitions/",
            "tests/integration/test_warden",
            f"{E2E}agents/test_identity",
            f"{E2E}agents/test_stalls",
        ),
        {
            "e2e/agents/test_crashes.py": """
                a_silent_node_fences_its_children_before_they_run_elsewhere
                children_of_a_dead_node_fail_over_to_other_nodes
                killing_a_warden_ends_its_children_at_once_and_they_run_again""",
            "partitions/test_network.py": """
                children_of_a_partitioned_node_fail_over_in_time
                a_node_is_fenced_after_a_one_way_partition_in_either_direction""",
        },
    ),
    "Durable writes": Promise(
        (
            f"{SYSTEM}torture/",
            f"{SYSTEM}linearizability/",
            f"{E2E}servers/",
            f"{E2E}api/test_requests",
            "tests/integration/test_raft",
            "tests/integration/test_guard_removed",
        ),
        {
            "e2e/servers/test_crashes.py": """
                killing_any_one_server_loses_no_write_and_restarts_no_child
                writes_continue_exactly_once_when_the_leader_is_killed
                state_survives_a_restart_of_the_whole_cluster
                without_a_quorum_writes_are_refused_and_nothing_is_acknowledged""",
        },
    ),
    "Stable names": Promise(
        (f"{E2E}cli/test_proxy",),
        {
            "e2e/children/test_messages.py": """
                a_call_reaches_a_child_through_every_server_and_after_every_restart
                calls_that_a_process_never_read_go_to_the_next_one""",
            "e2e/cli/test_discovery.py": """
                a_template_is_rewritten_when_members_change_and_its_reader_is_told""",
            "routing/test_stale_routes.py": """
                a_stale_route_does_not_lead_to_the_next_owner_of_its_port""",
        },
    ),
    "Children outlive their agent and the servers": Promise(
        (f"{E2E}agents/test_reload",),
        {
            "e2e/agents/test_crashes.py": """
                killing_an_agent_restarts_no_child
                child_output_is_kept_across_agent_restarts""",
            "e2e/servers/test_ride_out.py": """
                children_are_kept_and_supervised_while_the_servers_are_down""",
        },
    ),
    "Every state has a reason": Promise(
        (),
        {
            "e2e/children/test_failure_reasons.py": """
                each_failure_has_a_state_a_class_and_a_reason_to_act_on
                a_failed_child_can_be_started_once_its_program_exists""",
        },
    ),
    "A child stays with its data": Promise(
        (f"{E2E}children/test_storage",),
        {
            "e2e/children/test_data.py": """
                a_bound_child_waits_for_the_files_in_its_data_directory
                a_bound_child_starts_only_with_its_own_state_directory
                a_job_finds_the_data_of_a_replica_and_a_drain_names_it""",
            "e2e/agents/test_key_files.py": """
                a_new_key_starts_without_the_files_of_a_deleted_one""",
        },
    ),
    "A stored state survives crashes": Promise(
        (f"{E2E}libraries/", f"{E2E}children/test_counters", f"{E2E}children/test_handoff"),
        {
            "e2e/children/test_state.py": """
                a_state_and_its_receipts_reach_every_new_process
                nothing_reveals_a_save_before_its_commit
                a_late_reply_is_stored_once
                an_alarm_wakes_its_worker_and_is_repeated_until_it_is_answered""",
        },
    ),
    "Saved files follow their key": Promise(
        (f"{E2E}files/", "tests/unit/agent/saves/", "tests/unit/controlplane/objects/"),
        {
            "e2e/files/test_chains.py": """
                saves_hold_only_the_changes_and_are_merged_without_the_node
                keys_share_bundles_and_a_purge_erases_only_its_own_objects""",
            "e2e/files/test_copies.py": """
                files_survive_sleep_a_release_and_drains
                a_key_outlives_its_node_whose_unsaved_changes_are_set_aside
                writes_through_a_mapping_are_saved""",
            "e2e/files/test_durable_responses.py": """
                each_part_of_a_response_follows_a_save
                acknowledged_writes_survive_a_killed_node
                by_default_no_state_is_committed_before_the_files""",
            "e2e/files/test_versions.py": """
                a_key_is_uploaded_downloaded_restored_and_copied_with_its_latest_writes""",
        },
    ),
    "Data can be put back": Promise(
        (f"{E2E}files/", "tests/unit/lib/model/"),
        {
            "e2e/files/test_restores.py": """
                one_command_repairs_what_a_release_has_damaged_two_releases_later""",
        },
    ),
    'Exit code 0 and "all is well" are true': Promise(
        (f"{E2E}deploy/",),
        {
            "e2e/api/test_outcomes.py": """
                a_killed_replica_is_reported_to_both_clients
                a_command_keeps_waiting_when_the_leader_is_killed
                every_request_to_a_service_has_taken_effect_when_its_wait_ends""",
            "e2e/deploy/test_rollouts.py": """
                a_rollout_replaces_replicas_in_turn_and_rolls_back_a_broken_release""",
        },
    ),
    "Bad input changes nothing": Promise(
        ("tests/fuzz/", f"{E2E}security/", f"{SYSTEM}overload/"),
        {
            "e2e/api/test_bad_input.py": """
                invalid_input_returns_an_error_with_the_field_and_changes_nothing""",
            "e2e/files/test_versions.py": """
                hostile_archives_are_refused_or_made_harmless""",
            "e2e/security/test_tokens.py": """
                invalid_tokens_are_rejected_and_writes_are_audited""",
        },
    ),
}

BASIC_SCENARIOS = {
    f"{SYSTEM}{file}::test_{name}"
    for promise in PROMISES.values()
    for file, names in promise.basic.items()
    for name in names.split()
}
ATTACKERS = {
    *GENERAL,
    *(part for promise in PROMISES.values() for part in promise.attacked_by),
    *(scenario.partition("::")[0] for scenario in BASIC_SCENARIOS),
}


def is_basic_scenario(item):
    return item.nodeid.partition("[")[0] in BASIC_SCENARIOS


def attacks_a_promise(item):
    return any(part in item.nodeid for part in ATTACKERS)
