#include "tests/lib/cases.h"
#include "tests/unit/agent/suites.h"

int main(void)
{
    Suite *(*const suites[])(void) = {
        suite_life,           suite_child_exit,
        suite_lease,          suite_manager,
        suite_wanted,         suite_handoff,
        suite_state_writer,   suite_walk,
        suite_adoption,       suite_stop_delay,
        suite_checked,        suite_check_policy,
        suite_notify_message, suite_process_owner,
        suite_checks,         suite_check_command,
        suite_reports,        suite_assignment_events,
        suite_environment,    suite_start_failure,
        suite_store,          suite_logs,
        suite_launch,         suite_tree,
        suite_exit_reason,    suite_port_owner,
        suite_http_response,  suite_start_diagnosis,
        suite_error_line,     suite_local_status,
        suite_secret_mask,    suite_session,
        suite_lease_holder,   suite_usage,
        suite_use_order,      suite_vouches,
        suite_isolation,      suite_witness_packet,
        suite_agent_http,     suite_channel_line,
        suite_channel,        suite_stop_signal,
        suite_copy_rules,     suite_leave_state,
        suite_start_queue,    suite_write_share,
        suite_image_tree,
    };
    return suites_run(suites, sizeof suites / sizeof suites[0]);
}
