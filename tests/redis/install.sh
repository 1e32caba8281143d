#!/usr/bin/env bash
# Installs the Debian and npm packages that the Redis tests need, unless they are there already.
# It needs Node.js 26 or later. On other systems, install the equivalents of the packages below.
# With the argument "apps", it adds the applications, some of which come from conda-forge.
# With "lint-apps", it adds only the tools that check the programs in apps/programs.
set -euo pipefail
cd "$(dirname "$0")"

debian=(curl etcd-client redis-tools python3-redis mypy python3-typeshed)
javascript=drivers

if [[ ${1:-} = *apps ]]; then
	debian+=(ruby php-cli)
	javascript=apps/programs
fi
if [ "${1:-}" = apps ]; then
	debian+=(ruby-sidekiq php-redis php-laravel-framework php-symfony-cache php-symfony-redis-messenger python3-channels-redis iproute2)
	python=$PWD/apps/programs/.python
	if ! cmp -s apps/programs/environment.yml "$python/environment.yml"; then
		if ! command -v micromamba >/dev/null; then
			echo "Celery, Huey, RQ and django-redis come from conda-forge. Install micromamba on the PATH, and try again." >&2
			exit 1
		fi
		micromamba create --quiet --yes --prefix "$python" --file apps/programs/environment.yml
		cp apps/programs/environment.yml "$python"
	fi
fi

if command -v apt-get >/dev/null; then
	missing=()
	for package in "${debian[@]}"; do
		[ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
	done
	if [ ${#missing[@]} -gt 0 ]; then
		root=(env DEBIAN_FRONTEND=noninteractive)
		[ "$(id -u)" = 0 ] || root=(sudo "${root[@]}")
		"${root[@]}" apt-get update -qq
		"${root[@]}" apt-get -o DPkg::Lock::Timeout=300 install -y -qq --no-install-recommends "${missing[@]}"
	fi
	# The package redis-server would start a service. Its program is only this link into redis-tools.
	mkdir -p ../../bin
	command -v redis-server >/dev/null || ln -sf /usr/bin/redis-check-rdb ../../bin/redis-server
fi

cd "$javascript"
[ node_modules/.package-lock.json -nt package-lock.json ] || npm ci
