#!/bin/sh
# Generates ./configure. This is needed in a git checkout; a release tarball already includes it.
set -e
cd "$(dirname "$0")"
# Files that are up to date are kept, so that build directories need not be reconfigured. After an interrupted run, all files
# are regenerated, because some may be incomplete.
complete=autom4te.cache/complete
[ -e "$complete" ] || set -- --force
rm -f "$complete"
autoreconf --install "$@" --warnings=all,no-obsolete
touch "$complete"
