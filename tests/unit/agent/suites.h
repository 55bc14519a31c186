/* suites.h — the suites of this program, one for each file. */
#ifndef BROOD_TESTS_UNIT_AGENT_SUITES_H
#define BROOD_TESTS_UNIT_AGENT_SUITES_H

#include <check.h>

Suite *suite_life(void);
Suite *suite_child_exit(void);
Suite *suite_lease(void);
Suite *suite_usage(void);
Suite *suite_manager(void);
Suite *suite_wanted(void);
Suite *suite_handoff(void);
Suite *suite_state_writer(void);
Suite *suite_write_share(void);
Suite *suite_walk(void);
Suite *suite_adoption(void);
Suite *suite_stop_delay(void);
Suite *suite_checked(void);
Suite *suite_check_policy(void);
Suite *suite_notify_message(void);
Suite *suite_process_owner(void);
Suite *suite_checks(void);
Suite *suite_check_command(void);
Suite *suite_reports(void);
Suite *suite_assignment_events(void);
Suite *suite_environment(void);
Suite *suite_start_failure(void);
Suite *suite_start_queue(void);
Suite *suite_store(void);
Suite *suite_logs(void);
Suite *suite_launch(void);
Suite *suite_tree(void);
Suite *suite_image_tree(void);
Suite *suite_exit_reason(void);
Suite *suite_port_owner(void);
Suite *suite_http_response(void);
Suite *suite_start_diagnosis(void);
Suite *suite_error_line(void);
Suite *suite_local_status(void);
Suite *suite_secret_mask(void);
Suite *suite_session(void);
Suite *suite_lease_holder(void);
Suite *suite_use_order(void);
Suite *suite_vouches(void);
Suite *suite_isolation(void);
Suite *suite_witness_packet(void);
Suite *suite_agent_http(void);
Suite *suite_channel_line(void);
Suite *suite_channel(void);
Suite *suite_stop_signal(void);
Suite *suite_leave_state(void);
Suite *suite_copy_rules(void);

#endif
