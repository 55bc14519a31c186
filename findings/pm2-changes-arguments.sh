#!/bin/bash
# pm2 7.0.4. `args` as a string looks like a shell's command line, but is not split like one: the quotes of --title='a b' reach the
# program, and an empty argument vanishes. And once `script` contains a blank, `args` is dropped whole, without a warning.
#
# Seen: [--title='a b'][c d] for "--title='a b' 'c d' ''"; [one] for the script "./show.sh one" with the args "two".
# Wants root: pm2 gets no network, because it reports its first start to its makers.
set -eu
cd "$(mktemp -d)"
export PM2_HOME=$PWD/home
trap 'node_modules/.bin/pm2 kill >/dev/null; rm -rf "$PWD"' EXIT
npm install --silent --ignore-scripts --prefix . pm2@7.0.4
cat >show.sh <<'END'
#!/bin/sh
printf '[%s]' "$@" >"$name.new" && mv "$name.new" "$name"
END
chmod +x show.sh
cat >apps.json <<'END'
{"apps": [{"name": "quotes", "script": "show.sh", "args": "--title='a b' 'c d' ''", "autorestart": false},
          {"name": "blank", "script": "./show.sh one", "args": "two", "autorestart": false}]}
END
unshare -n node_modules/.bin/pm2 start apps.json >/dev/null
timeout 60 sh -c 'until [ -e quotes ] && [ -e blank ]; do sleep 0.1; done'
echo "$(cat quotes) and $(cat blank)"
[ "$(cat quotes)" = "[--title='a b'][c d]" ] && [ "$(cat blank)" = "[one]" ]
