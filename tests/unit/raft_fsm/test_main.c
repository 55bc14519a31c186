#include "tests/unit/raft_fsm/build.h"
#include <stdlib.h>

int main(void)
{
    SRunner *runner = srunner_create(suite_children());
    srunner_add_suite(runner, suite_nodes());
    srunner_add_suite(runner, suite_node_returns());
    srunner_add_suite(runner, suite_retention());
    srunner_add_suite(runner, suite_era());
    srunner_add_suite(runner, suite_adoption());
    srunner_add_suite(runner, suite_lease_settings());
    srunner_add_suite(runner, suite_cluster());
    srunner_add_suite(runner, suite_tokens());
    srunner_add_suite(runner, suite_join());
    srunner_add_suite(runner, suite_canaries());
    srunner_add_suite(runner, suite_failing_workers());
    srunner_add_suite(runner, suite_key_batches());
    srunner_add_suite(runner, suite_members());
    srunner_add_suite(runner, suite_surge());
    srunner_add_suite(runner, suite_stop_plan());
    srunner_add_suite(runner, suite_names());
    srunner_add_suite(runner, suite_handoff());
    srunner_add_suite(runner, suite_overlap());
    srunner_add_suite(runner, suite_artifacts());
    srunner_add_suite(runner, suite_sibling_restart());
    srunner_add_suite(runner, suite_snapshot());
    srunner_add_suite(runner, suite_properties());
    srunner_add_suite(runner, suite_start_elsewhere());
    srunner_add_suite(runner, suite_spec_change());
    srunner_add_suite(runner, suite_applications());
    srunner_add_suite(runner, suite_apply());
    srunner_add_suite(runner, suite_manifest());
    srunner_add_suite(runner, suite_releases());
    srunner_add_suite(runner, suite_release_rules());
    srunner_add_suite(runner, suite_rollback());
    srunner_add_suite(runner, suite_rollout());
    srunner_add_suite(runner, suite_runs());
    srunner_add_suite(runner, suite_sealed_secrets());
    srunner_add_suite(runner, suite_secrets());
    srunner_add_suite(runner, suite_service_revisions());
    srunner_add_suite(runner, suite_whole_releases());
    srunner_add_suite(runner, suite_workloads());
    srunner_add_suite(runner, suite_keys());
    srunner_add_suite(runner, suite_lent_places());
    srunner_add_suite(runner, suite_inboxes());
    srunner_add_suite(runner, suite_copy_state());
    srunner_add_suite(runner, suite_files());
    srunner_add_suite(runner, suite_file_adoption());
    srunner_add_suite(runner, suite_workers());
    srunner_add_suite(runner, suite_services());
    srunner_add_suite(runner, suite_serving());
    srunner_add_suite(runner, suite_supervisors());
    srunner_add_suite(runner, suite_wording());
    srunner_add_suite(runner, suite_defects());
    srunner_add_suite(runner, suite_snapshot_fields());
    srunner_run_all(runner, CK_ENV);
    int failed = srunner_ntests_failed(runner);
    srunner_free(runner);
    return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
