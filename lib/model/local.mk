# model: the schema, its JSON, its validation. Pure.
noinst_LIBRARIES += lib/model/libmodel.a
lib_model_libmodel_a_SOURCES = \
	lib/model/advice.c lib/model/advice.h lib/model/advice_codes.h \
	lib/model/arena.c lib/model/arena.h \
	lib/model/fault.c lib/model/fault.h \
	lib/model/human.c lib/model/human.h \
	lib/model/server_settings.c lib/model/server_settings.h \
	lib/model/lease_parameters.c lib/model/lease_parameters.h \
	lib/model/file_name.h \
	lib/model/limits.h \
	lib/model/machine.c lib/model/machine.h \
	lib/model/message_check.c lib/model/message_check.h \
	lib/model/nearest.c lib/model/nearest.h \
	lib/model/outcome.c lib/model/outcome.h \
	lib/model/restart_policy.c lib/model/restart_policy.h \
	lib/model/saved_files.c lib/model/saved_files.h \
	lib/model/chain_merges.c lib/model/chain_merges.h \
	lib/model/version_list.c lib/model/version_list.h \
	lib/model/version_rule.c lib/model/version_rule.h \
	lib/model/state_document.c lib/model/state_document.h \
	lib/model/stop_order.c lib/model/stop_order.h \
	lib/model/inbox.c lib/model/inbox.h \
	lib/model/stored_state.c lib/model/stored_state.h \
	lib/model/call_receipts.c lib/model/call_receipts.h lib/model/state_patch.c lib/model/state_patch.h \
	lib/model/auth/renewal.c lib/model/auth/renewal.h \
	lib/model/auth/child_token.c lib/model/auth/child_token.h \
	lib/model/auth/proxy_ticket.c lib/model/auth/proxy_ticket.h \
	lib/model/auth/join_token.c lib/model/auth/join_token.h \
	lib/model/auth/secret_sealing.c lib/model/auth/secret_sealing.h \
	lib/model/auth/secrets.c lib/model/auth/secrets.h \
	lib/model/auth/session_cookie.c lib/model/auth/session_cookie.h \
	lib/model/auth/token_rules.c lib/model/auth/token_rules.h \
	lib/model/json/json.h \
	lib/model/json/json_decode.c \
	lib/model/json/json_encode.c \
	lib/model/json/json_internal.h \
	lib/model/json/json_parse.c \
	lib/model/json/json_path.c lib/model/json/json_path.h \
	lib/model/json/json_text.c lib/model/json/json_text.h \
	lib/model/json/json_time.c \
	lib/model/json/json_tree.c lib/model/json/json_tree.h \
	lib/model/json/yaml.c lib/model/json/yaml.h \
	lib/model/json/yaml_write.c \
	lib/model/manifest/documents.c lib/model/manifest/documents.h \
	lib/model/manifest/foreign_fields.c lib/model/manifest/foreign_fields.h \
	lib/model/manifest/key_files.c lib/model/manifest/key_files.h \
	lib/model/manifest/manifest.c lib/model/manifest/manifest.h \
	lib/model/manifest/manifest_rollout.c lib/model/manifest/manifest_rollout.h \
	lib/model/manifest/manifest_vars.c lib/model/manifest/manifest_vars.h \
	lib/model/manifest/diagnostics.c lib/model/manifest/diagnostics.h \
	lib/model/manifest/readable.c lib/model/manifest/readable.h \
	lib/model/manifest/manifest_reader.c lib/model/manifest/manifest_reader.h \
	lib/model/manifest/replica.c lib/model/manifest/replica.h \
	lib/model/manifest/key_rules.c lib/model/manifest/key_rules.h \
	lib/model/schedule/cron.c lib/model/schedule/cron.h \
	lib/model/schedule/cron_next.c \
	lib/model/spec/artifact.c lib/model/spec/artifact.h \
	lib/model/spec/attributes.c lib/model/spec/attributes.h \
	lib/model/spec/constraint.c lib/model/spec/constraint.h \
	lib/model/spec/command_text.c lib/model/spec/command_text.h \
	lib/model/spec/command_scan.c lib/model/spec/command_scan.h \
	lib/model/spec/daemon_client.c lib/model/spec/daemon_client.h \
	lib/model/spec/data_marks.c lib/model/spec/data_marks.h \
	lib/model/spec/isolation.c lib/model/spec/isolation_check.c lib/model/spec/isolation.h \
	lib/model/spec/expansion.c lib/model/spec/expansion.h \
	lib/model/spec/expose.c lib/model/spec/expose.h \
	lib/model/spec/field_rules.c lib/model/spec/field_rules.h \
	lib/model/spec/parameters.c lib/model/spec/parameters.h \
	lib/model/spec/pattern.c lib/model/spec/pattern.h \
	lib/model/spec/sandbox_paths.c lib/model/spec/sandbox_paths.h \
	lib/model/spec/signals.c lib/model/spec/signals.h \
	lib/model/spec/spec.c lib/model/spec/spec.h \
	lib/model/spec/line_diff.c lib/model/spec/line_diff.h \
	lib/model/spec/spec_diff.c lib/model/spec/spec_diff.h \
	lib/model/spec/spec_checks.c lib/model/spec/spec_checks.h \
	lib/model/spec/spec_form.c \
	lib/model/spec/spec_helpers.c lib/model/spec/spec_helpers.h \
	lib/model/spec/spec_inherit.c \
	lib/model/spec/spec_privilege.c lib/model/spec/spec_privilege.h \
	lib/model/spec/spec_runner.c \
	lib/model/spec/spec_schedule.c \
	lib/model/spec/variables.c lib/model/spec/variables.h
nodist_lib_model_libmodel_a_SOURCES = $(schema_sources) lib/model/schema/field_tables.c
# Most of the generated functions are never called: so the linker can drop them.
%.pb-c.o: private AM_CFLAGS += -ffunction-sections -fdata-sections
MODEL_LIBS = lib/model/libmodel.a $(BASE_LIBS) $(CJSON_LIBS) $(GNUTLS_LIBS) $(NETTLE_LIBS) $(YAML_LIBS) -lm

schema_sources = lib/model/schema/spec.pb-c.c lib/model/schema/status.pb-c.c lib/model/schema/api.pb-c.c \
	lib/model/schema/agent.pb-c.c lib/model/schema/storage.pb-c.c
schema_headers = $(schema_sources:.c=.h)
schema_protos = $(schema_sources:.pb-c.c=.proto) lib/model/schema/manifest.proto lib/model/schema/options.proto
protoc = $(PROTOC) -I$(srcdir) $(addprefix -I,$(sort $(PROTOBUF_INCLUDEDIR) $(PROTOBUF_C_INCLUDEDIR)))
BUILT_SOURCES += $(schema_sources) $(schema_headers)
CLEANFILES += $(schema_sources) $(schema_headers)
EXTRA_DIST += $(schema_protos)

%.pb-c.c %.pb-c.h: %.proto
	$(AM_V_GEN)rm -f $(precompiled_copies)/* && $(protoc) --c_out=. $(srcdir)/$*.proto

# With the precompiled header, gcc does not list the headers that one of these includes. So they all change together.
$(schema_sources) $(schema_headers): $(schema_protos)

.PHONY: schema
schema: $(schema_headers)

# build-aux/apigen reads the options and comments, which protobuf-c ignores, from a descriptor set.
descriptor_set = lib/model/schema/descriptors.pb
apigen = $(PYTHON) -B $(srcdir)/build-aux/apigen
apigen_sources = build-aux/apigen/__main__.py build-aux/apigen/c_rules.py build-aux/apigen/manifest_schema.py \
	build-aux/apigen/model.py build-aux/apigen/openapi.py build-aux/apigen/problems_page.py \
	build-aux/apigen/spec_page.py
apigen_inputs = $(descriptor_set) $(apigen_sources) lib/model/limits.h
CLEANFILES += $(descriptor_set) lib/model/schema/field_tables.c
EXTRA_DIST += $(apigen_sources)

$(descriptor_set): $(schema_protos)
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(protoc) --include_imports --include_source_info -o $@ $(addprefix $(srcdir)/,$(schema_protos))
lib/model/schema/field_tables.c: $(apigen_inputs)
	$(AM_V_GEN)$(apigen) c-rules $(descriptor_set) > $@.new && mv $@.new $@
