# base: small things that know nothing of brood.
noinst_LIBRARIES += base/libbase.a
base_libbase_a_SOURCES = \
	base/address.c base/address.h \
	base/clock.h \
	base/compare.h \
	base/deadline.c base/deadline.h \
	base/decimal.h \
	base/size_text.h \
	base/delta.c base/delta.h \
	base/error.c base/error.h \
	base/fail_errno.c base/fail_errno.h \
	base/hash.h \
	base/heap_trim.c base/heap_trim.h \
	base/hex.h \
	base/little_endian.h \
	base/message.c base/message.h \
	base/origin.c base/origin.h \
	base/proxy.c base/proxy.h \
	base/random.c base/random.h \
	base/shared_string.c base/shared_string.h \
	base/time_zone.c base/time_zone.h \
	base/utc.h \
	base/files/descriptor_table.h \
	base/files/disk_room.h \
	base/files/folder.c base/files/folder.h \
	base/files/directory_files.c base/files/directory_files.h \
	base/files/ownership.c base/files/ownership.h \
	base/files/new_file.c base/files/new_file.h \
	base/files/interpreter.c base/files/interpreter.h \
	base/files/small_file.c base/files/small_file.h \
	base/log/log.c base/log/log.h \
	base/log/log_format.c base/log/log_format.h \
	base/log/trace.c base/log/trace.h \
	base/threads/background.c base/threads/background.h \
	base/threads/job_pool.c base/threads/job_pool.h
BASE_LIBS = base/libbase.a $(PROTOBUF_C_LIBS) $(GLIB_LIBS)
