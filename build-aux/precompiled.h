/* precompiled.h — headers that gcc parses once for all files (see Makefile.am). No source includes
 * or relies on it: other compilers build without it. */
#include "lib/model/schema/storage.pb-c.h"

#include <glib.h>
#include <inttypes.h>
#include <microhttpd.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>
#include <uv.h>
