#!/usr/bin/env bash
# Installs Debian's PostgreSQL, unless a version of it is there already. The tests start their own server.
set -euo pipefail

if compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null; then
	exit
fi
if ! command -v apt-get >/dev/null; then
	echo 'These tests need PostgreSQL in /usr/lib/postgresql, where Debian and Ubuntu install it.' >&2
	exit 1
fi
root=(env DEBIAN_FRONTEND=noninteractive)
[ "$(id -u)" = 0 ] || root=(sudo "${root[@]}")

# Without this setting, the package would create a database and start a service for it.
setting=/etc/postgresql-common/createcluster.d/ringfort-tests.conf
trap '"${root[@]}" rm -f $setting' EXIT
"${root[@]}" mkdir -p "$(dirname $setting)"
echo 'create_main_cluster = false' | "${root[@]}" tee $setting >/dev/null

"${root[@]}" apt-get update -qq
"${root[@]}" apt-get -o DPkg::Lock::Timeout=300 install -y -qq --no-install-recommends postgresql
