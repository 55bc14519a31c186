#!/bin/sh
# Installs brood's binary archive: `install-brood.sh DIRECTORY` creates DIRECTORY/bin/brood.
# BROOD_ARCHIVE_URL is where you keep the output of `make archive`, and BROOD_ARCHIVE_SHA256 is its checksum.
set -eu
archive=$(mktemp)
trap 'rm -f "$archive"' EXIT
curl --fail --silent --show-error --location --retry 3 --output "$archive" "${BROOD_ARCHIVE_URL:?}"
if [ "$(sha256sum <"$archive" | cut -c1-64)" != "${BROOD_ARCHIVE_SHA256:?}" ]; then
    echo "the checksum of the downloaded archive does not match BROOD_ARCHIVE_SHA256" >&2
    exit 1
fi
mkdir -p "$1"
tar -xzf "$archive" -C "$1" --strip-components=1
"$1/bin/brood" --version
