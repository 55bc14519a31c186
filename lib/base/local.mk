# base: small things that know nothing of brood.
noinst_LIBRARIES += lib/base/libbase.a
# The warden compiles these too.
PROC_SOURCES = \
	lib/base/proc/kernel_files.c lib/base/proc/kernel_files.h \
	lib/base/proc/kernel_text.c lib/base/proc/kernel_text.h \
	lib/base/proc/helper_user.h \
	lib/base/proc/own_cgroup.c lib/base/proc/own_cgroup.h \
	lib/base/proc/proc.c lib/base/proc/proc.h lib/base/proc/socket_owner.h
lib_base_libbase_a_SOURCES = \
	$(PROC_SOURCES) \
	lib/base/address.c lib/base/address.h \
	lib/base/address_range.c lib/base/address_range.h \
	lib/base/clock.h \
	lib/base/compare.h \
	lib/base/deadline.c lib/base/deadline.h \
	lib/base/decimal.h \
	lib/base/size_text.h \
	lib/base/each.h \
	lib/base/exit_text.h \
	lib/base/error.c lib/base/error.h \
	lib/base/fail_errno.c lib/base/fail_errno.h \
	lib/base/handles.c lib/base/handles.h \
	lib/base/hash.h \
	lib/base/heap_trim.c lib/base/heap_trim.h \
	lib/base/hex.h \
	lib/base/little_endian.h \
	lib/base/lock_scope.h lib/base/threshold.h \
	lib/base/replaced_code.c lib/base/replaced_code.h \
	lib/base/resources.c lib/base/resources.h \
	lib/base/message.c lib/base/message.h \
	lib/base/metric_label.c lib/base/metric_label.h \
	lib/base/origin.c lib/base/origin.h \
	lib/base/proxy.c lib/base/proxy.h \
	lib/base/quota.c lib/base/quota.h \
	lib/base/random.c lib/base/random.h \
	lib/base/shared_string.c lib/base/shared_string.h \
	lib/base/time_zone.c lib/base/time_zone.h \
	lib/base/utc.h \
	lib/base/files/autoclose.h \
	lib/base/files/descriptor_passing.c lib/base/files/descriptor_passing.h \
	lib/base/files/descriptor_table.h \
	lib/base/files/descent.h \
	lib/base/files/disk_space.h \
	lib/base/files/user_quotas.c lib/base/files/user_quotas.h \
	lib/base/files/tenancy.c lib/base/files/tenancy.h \
	lib/base/files/folder.c lib/base/files/folder.h \
	lib/base/files/directory_files.c lib/base/files/directory_files.h \
	lib/base/files/directory_mark.c lib/base/files/directory_mark.h \
	lib/base/files/mounts.c lib/base/files/mounts.h \
	lib/base/files/ownership.c lib/base/files/ownership.h \
	lib/base/files/memory_file.c lib/base/files/memory_file.h \
	lib/base/files/new_file.c lib/base/files/new_file.h \
	lib/base/files/interpreter.c lib/base/files/interpreter.h \
	lib/base/files/small_file.c lib/base/files/small_file.h \
	lib/base/log/log.c lib/base/log/log.h \
	lib/base/log/log_format.c lib/base/log/log_format.h \
	lib/base/log/trace.c lib/base/log/trace.h \
	lib/base/threads/background.c lib/base/threads/background.h \
	lib/base/threads/job_pool.c lib/base/threads/job_pool.h \
	lib/base/threads/resolver.c lib/base/threads/resolver.h \
	lib/base/threads/waits.c lib/base/threads/waits.h
BASE_LIBS = lib/base/libbase.a $(PROTOBUF_C_LIBS) $(GLIB_LIBS)
