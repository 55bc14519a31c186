#!/bin/sh
# Prints a C file that holds the given files as the table of web_files.h. Needs nothing but a POSIX shell, awk and cksum.
# usage: embed.sh FILE...
set -eu
LC_ALL=C
export LC_ALL

content_type() {
    case $1 in
    *.html) echo 'text/html; charset=utf-8' ;;
    *.js) echo 'text/javascript; charset=utf-8' ;;
    *.css) echo 'text/css; charset=utf-8' ;;
    *.json) echo 'application/json' ;;
    *.svg) echo 'image/svg+xml' ;;
    *)
        echo "embed.sh: what type of content is '$1'?" >&2
        exit 1
        ;;
    esac
}

echo '/* Made by web/embed.sh: change the files in web/ instead. */'
echo '#include "web/web_files.h"'
number=0
table=
for file in "$@"; do
    name=${file##*/}
    type=$(content_type "$name")
    checksum=$(cksum <"$file" | awk '{ printf "%08x-%x", $1, $2 }')
    path=/$name
    if [ "$name" = index.html ]; then path=/; fi
    # The compiler looks beside the table, which is in web/.
    case $file in /*) source=$file ;; *) source=../$file ;; esac
    printf 'static const unsigned char file_%d[] = {\n#embed "%s"\n};\n' "$number" "$source"
    table="$table    { \"$path\", \"$type\", file_$number, sizeof file_$number, \"\\\\\"$checksum\\\\\"\" },
"
    number=$((number + 1))
done
echo 'const struct web_file web_files[] = {'
printf '%b' "$table"
echo '};'
printf 'const size_t web_file_count = %d;\n' "$number"
