# shellcheck shell=sh disable=SC2034
# Sourced by quickstart and runtests: the required Debian packages, and functions to install them and to build brood.

# To build and to run the examples. Check is among them so that the tests need no second run of configure.
packages_build="libc6-dev ca-certificates check $(build-aux/needs debian | tr '\n' ' ')"
# Debian 12 and 13 have no GCC 16. This is installed in its place, unless the machine has a recent compiler from elsewhere.
packages_clang="clang-22"
# For ./runtests, then for the other scenarios, and for the checks of the source and the archives.
packages_test="curl jq binutils e2fsprogs openssl xz-utils zstd iproute2 nftables tzdata python3-pytest python3-pytest-timeout python3-jsonschema python3-websocket"
packages_scenarios="bind9-dnsutils apache2-utils btrfs-progs busybox-static docker-registry git man-db python3-gdbm python3-lmdb redis-server skopeo tcpdump umoci wrk xfsprogs"
packages_lint="$packages_clang flake8 patchelf shellcheck"
# For tests that are skipped where these cannot be installed.
packages_format="clang-format-19"
packages_format_python="black"
packages_web="chromium chromium-driver"
# For the tests of examples/recipes and of the tutorials.
packages_recipes="flit mypy python3-pip python3-venv busybox-static caddy podman procps runc etcd-server fossil gunicorn haproxy postgresql python3-psycopg2 puma redis-server ruby-sidekiq uvicorn"
# For `make analyze`, and for tests/coverage.
packages_analysis="clang-tidy-19"
packages_coverage="gcovr"
# For `make site`.
packages_site="mkdocs mkdocs-material"
# For tests/models.
packages_models="spin"
# For the tests of a fresh machine, and of an image of Debian.
packages_fresh="debootstrap git iproute2 mmdebstrap"
# For `make deb`, and for tests/vm.
packages_deb="build-essential debhelper"
packages_vm="debootstrap e2fsprogs iproute2 openssh-client qemu-system-x86 qemu-utils"

# S3 servers, from conda-forge. Debian 12 has no Garage, MinIO or SeaweedFS, and its rclone cannot serve S3.
conda_s3="garage=2.2.0 minio-server=2025.01.20.14.49.07 rclone=1.73.3 seaweedfs=4.18"

# conda_install DIRECTORY NAME=VERSION...: installs packages from conda-forge in DIRECTORY/bin, if micromamba is available.
conda_install() {
    conda_dir=$(pwd)/$1
    shift
    [ "$(cat "$conda_dir/installed" 2>/dev/null)" != "$*" ] || return 0
    command -v micromamba >/dev/null || return 1
    echo "Installing: $*"
    rm -rf "$conda_dir"
    micromamba create --quiet --yes --prefix "$conda_dir" --channel conda-forge "$@" && echo "$*" >"$conda_dir/installed"
}

# packages_missing NAME...: prints those that are not installed.
packages_missing() {
    installed=" $(dpkg-query -W -f='${Package}:${db:Status-Status} ' "$@" 2>/dev/null)"
    for package in "$@"; do
        case $installed in *" $package:installed "*) ;; *) printf '%s ' "$package" ;; esac
    done
}

# packages_install NAME...: lists and installs the missing packages. Prints nothing if none is missing.
packages_install() {
    if ! command -v dpkg-query >/dev/null 2>&1; then
        missing=$(build-aux/needs quickstart) && return 0
        echo "This is not a Debian system: install the following packages, then try again" >&2
        echo "$missing" >&2
        return 1
    fi
    missing=$(packages_missing "$@")
    [ -n "$missing" ] || return 0
    echo "Installing: $missing"
    as_root=
    if [ "$(id -u)" -ne 0 ]; then
        if ! command -v sudo >/dev/null 2>&1; then
            echo "Cannot install packages without root or sudo: run 'apt-get install $missing' as root, then try again" >&2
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
    echo "Cannot install the packages; see the output above" >&2
    return 1
}

# compiler_install: call it after the other packages of the build are installed. configure checks a compiler that CC names.
compiler_install() {
    [ -n "${CC:-}" ] || build-aux/needs compiler >/dev/null || packages_install $packages_clang
}

# built_with DIRECTORY ARGUMENTS: a line for each thing outside the tree that a build depends on.
built_with() {
    # The compiler that `configure` found; empty if the directory was never configured.
    compiler=$(sed -n 's/^CC = //p' "$1/Makefile" 2>/dev/null)
    printf '%s\n' "arguments $2" "tree $(pwd -P)" "configure.ac $(cksum <configure.ac)" \
        "environment $(env | grep -E '^(CC|CFLAGS|CPPFLAGS|LDFLAGS|LIBS|PKG_CONFIG[A-Z_]*)=' | sort | tr '\n' ' ')"
    # Skip lines without a version: dpkg also lists packages that are only mentioned by other packages.
    # Also skip those that do not affect the objects: installing the tests' packages may upgrade them.
    # shellcheck disable=SC2086 # lists of words
    { ${compiler:-:} --version | head -n 1; dpkg-query -W libraft-dev binutils $packages_build |
        awk 'NF > 1 && $1 !~ /^(ca-certificates|curl|python3)$/'; } 2>/dev/null
}

# build_arguments DIRECTORY: prints the arguments with which it was configured, if any.
build_arguments() {
    { sed -n 's/^arguments //p' "$1/built-with" || "$1/config.status" --config; } 2>/dev/null
}

# has_libraft ARGUMENTS: whether a build with these arguments of configure can do without build-aux/libraft.
# Debian 12's own libraft-dev is as good as the one that is fetched.
has_libraft() {
    case $1$(dpkg-query -W -f='${Version}' libraft-dev 2>/dev/null) in
    *--with-libraft=* | *0.15.0-1) ;;
    *) return 1 ;;
    esac
}

# check_system DIRECTORY: fails with an explanation if no installation of packages would let build_in succeed.
check_system() {
    build-aux/needs system >&2 && { has_libraft "$(build_arguments "$1")" || build-aux/libraft --check; }
}

# These take a quarter less of the compiler's time than configure's default, which packages keep (docs/design/structure.md#tests).
quick_cflags="-O1 -g1 -pipe"

# build_in DIRECTORY [CONFIGURE-ARGUMENT...]: builds the tree (which is the current directory) out of tree.
# Without arguments, a directory that was configured by hand keeps its arguments. make tracks changes in the tree, and
# DIRECTORY/built-with records all other inputs. That file is written last, so that an interrupted run is repeated.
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
        arguments=$(build_arguments "$build_dir")
        eval "set -- $arguments"
    fi
    built_with "$build_dir" "$arguments" >"$stamp.now"
    if ! cmp -s "$stamp.now" "$stamp"; then
        # An added input, such as a new package, leaves the objects valid. A changed or removed input requires a clean build.
        if [ ! -s "$stamp" ] || grep -vxFf "$stamp.now" "$stamp" >>"$build_log"; then
            find "$build_dir" -mindepth 1 -maxdepth 1 ! -name test-logs ! -name build.log -exec rm -rf {} +
        fi
        rm -f "$stamp"
        has_libraft "$arguments" || build-aux/libraft >>"$build_log" 2>&1 &
        ./autogen.sh >>"$build_log" 2>&1 || { wait $!; return 1; }
        wait $! || return 1
        (cd "$build_dir" && CFLAGS=${CFLAGS-$quick_cflags} ../configure "$@") >>"$build_log" 2>&1 || return 1
        built_with "$build_dir" "$arguments" >"$stamp.now"
        mv "$stamp.now" "$stamp"
    fi
    make -C "$build_dir" -j"$(nproc)" all >>"$build_log" 2>&1
}

# build_tests_in DIRECTORY [CONFIGURE-ARGUMENT...]: like build_in, and also builds the test programs.
# Of those, only the helpers, such as the simulation, need the optimizer.
build_tests_in() {
    build_in "$@" || { tail -n 100 "$1/build.log"; return 1; }
    make -s -C "$1" -j"$(nproc)" test-helpers >/dev/null &&
        make -s -C "$1" -j"$(nproc)" check TESTS= CFLAGS='-O0 -g1' >/dev/null
}
