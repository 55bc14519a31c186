# shellcheck shell=sh disable=SC2034
# Sourced by quickstart and runtests: the Debian packages that are needed, and their installation.

# To build and to run the examples.
packages_build="libc6-dev ca-certificates $(build-aux/needs debian | tr '\n' ' ')"
# For the tests besides.
packages_test="curl jq wrk python3-yaml python3-jsonschema check bind9-dnsutils man-db clang binutils patchelf openssl xz-utils zstd shellcheck flake8 iproute2 nftables tcpdump tzdata"
# For the suites `format`, `format-python`, `web` and `openapi`, which are skipped where these cannot be installed.
packages_format="clang-format-19"
packages_format_python="black"
packages_web="chromium chromium-driver"
packages_openapi="nodejs npm"
# For the suite `analysis`, and for tests/coverage.
packages_analysis="clang-tidy-19"
packages_coverage="gcovr"
# For the test of a fresh machine.
packages_fresh="debootstrap git iproute2"
# For tests/vm/run.
packages_vm="debootstrap debhelper e2fsprogs iproute2 openssh-client qemu-system-x86 qemu-utils"

# packages_missing NAME...: prints those that are not installed.
packages_missing() {
    installed=" $(dpkg-query -W -f='${Package}:${db:Status-Status} ' "$@" 2>/dev/null)"
    for package in "$@"; do
        case $installed in *" $package:installed "*) ;; *) printf '%s ' "$package" ;; esac
    done
}

# packages_install NAME...: installs what is missing and says which. Quiet when nothing is.
packages_install() {
    if ! command -v dpkg-query >/dev/null 2>&1; then
        missing=$(build-aux/needs quickstart) && return 0
        echo "This is not a Debian system: install what is missing, then try again" >&2
        echo "$missing" >&2
        return 1
    fi
    missing=$(packages_missing "$@")
    [ -n "$missing" ] || return 0
    echo "Installing: $missing"
    as_root=
    if [ "$(id -u)" -ne 0 ]; then
        if ! command -v sudo >/dev/null 2>&1; then
            echo "Neither root nor sudo: install them with 'apt-get install $missing' and try again" >&2
            return 1
        fi
        as_root=sudo
    fi
    packages_log=$(mktemp)
    # shellcheck disable=SC2086 # words are meant to be split
    if $as_root apt-get update >"$packages_log" 2>&1 &&
        $as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
            $missing >>"$packages_log" 2>&1; then
        rm -f "$packages_log"
        return 0
    fi
    tail -n 20 "$packages_log" >&2
    rm -f "$packages_log"
    echo "The packages could not be installed" >&2
    return 1
}

# built_with DIRECTORY ARGUMENTS: a line for each thing outside the tree that a build depends on.
built_with() {
    # As `configure` found it; a folder that was never configured has none.
    compiler=$(sed -n 's/^CC = //p' "$1/Makefile" 2>/dev/null)
    printf '%s\n' "arguments $2" "tree $PWD" "configure.ac $(cksum <configure.ac)" \
        "environment $(env | grep -E '^(CC|CFLAGS|CPPFLAGS|LDFLAGS|LIBS|PKG_CONFIG[A-Z_]*)=' | sort | tr '\n' ' ')"
    # dpkg also knows packages that others merely name: they have no version.
    # shellcheck disable=SC2086 # lists of words
    { ${compiler:-:} --version | head -n 1; dpkg-query -W libraft-dev $packages_build $packages_test | awk 'NF > 1'; } 2>/dev/null
}

# build_in DIRECTORY [CONFIGURE-ARGUMENT...]: builds the tree (which is the current directory) out of tree.
# Without arguments, a folder that was configured by hand keeps those that it has. make knows what is out of date in the tree;
# DIRECTORY/built-with has the rest. It is written last, so that a run that was interrupted counts for nothing.
# The log is DIRECTORY/build.log.
build_in() {
    build_dir=$1
    build_log=$build_dir/build.log
    stamp=$build_dir/built-with
    shift
    mkdir -p "$build_dir"
    : >"$build_log"
    arguments=$*
    if [ $# -eq 0 ]; then
        arguments=$({ sed -n 's/^arguments //p' "$stamp" || "$build_dir/config.status" --config; } 2>/dev/null)
        eval "set -- $arguments"
    fi
    built_with "$build_dir" "$arguments" >"$stamp.now"
    if ! cmp -s "$stamp.now" "$stamp"; then
        # What has only been added (a package, say) leaves the objects good; what has changed or gone does not.
        if [ ! -s "$stamp" ] || grep -vxFf "$stamp.now" "$stamp" >>"$build_log"; then
            find "$build_dir" -mindepth 1 -maxdepth 1 ! -name test-logs ! -name build.log -exec rm -rf {} +
        fi
        rm -f "$stamp"
        # Debian 12's own libraft-dev is as good as the one that is fetched.
        case $arguments$(dpkg-query -W -f='${Version}' libraft-dev 2>/dev/null) in
        *--with-libraft=* | *0.15.0-1) ;;
        *) build-aux/libraft >>"$build_log" 2>&1 || return 1 ;;
        esac
        ./autogen.sh >>"$build_log" 2>&1 || return 1
        (cd "$build_dir" && ../configure "$@") >>"$build_log" 2>&1 || return 1
        built_with "$build_dir" "$arguments" >"$stamp.now"
        mv "$stamp.now" "$stamp"
    fi
    make -C "$build_dir" -j"$(nproc)" all >>"$build_log" 2>&1
}
