/* precompiled.h — what gcc parses once for all files (see Makefile.am). No source includes it or
 * relies on it: other compilers build without it. */
#include <glib.h>
