# tests/unit/lib/model
if HAVE_CHECK
check_PROGRAMS += tests/unit/lib/model/test_model
tests_unit_lib_model_test_model_SOURCES = tests/unit/lib/model/test_model.c tests/unit/lib/model/model_test.h \
	tests/unit/lib/model/test_fault.c tests/unit/lib/model/test_json_parse.c tests/unit/lib/model/test_json_decode.c \
	tests/unit/lib/model/test_json_encode.c tests/unit/lib/model/test_json_random.c tests/unit/lib/model/random_message.c \
	tests/unit/lib/model/test_spec.c tests/unit/lib/model/test_spec_form.c tests/unit/lib/model/test_manifest.c \
	tests/unit/lib/model/test_spec_daemon.c tests/unit/lib/model/test_cron.c tests/unit/lib/model/test_pattern.c \
	tests/unit/lib/model/test_restart_policy.c tests/unit/lib/model/test_saved_files.c tests/unit/lib/model/test_state_patch.c \
	tests/unit/lib/model/test_constraint.c tests/unit/lib/model/test_secrets.c tests/unit/lib/model/test_signals.c tests/unit/lib/model/test_message_check.c \
	tests/unit/lib/model/test_arena.c tests/unit/lib/model/test_json_text.c tests/unit/lib/model/test_json_tree.c \
	tests/unit/lib/model/test_inbox.c \
	tests/unit/lib/model/test_lease_parameters.c tests/lib/lease_parameters.c tests/lib/lease_parameters.h
tests_unit_lib_model_test_model_LDADD = $(MODEL_LIBS) $(CHECK_LIBS)
endif
