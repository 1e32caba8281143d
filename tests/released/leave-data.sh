#!/usr/bin/env bash
# Records the data directories and backups of a release: leave-data.sh BINDIR NAME
#
# BINDIR holds the release's kvnode and kvctl. testdata/NAME receives:
#   one       one node, stopped cleanly after its memtables were flushed
#   three     three nodes, killed right after an acknowledged write, user/60 = last
#   reshaped  a secure cluster with users, killed after a split, a merge and a replica move
#   backups   backups and the change segments around them, plain and encrypted
set -euo pipefail
bin=$(cd "$1" && pwd) out=$(cd "$(dirname "$0")" && pwd)/testdata/$2
work=$(mktemp -d)
export HOME=$work XDG_CONFIG_HOME=$work/config
kvctl() { "$bin/kvctl" "$@" >/dev/null; }
trap 'jobs -p | xargs -r kill || true; kvctl local down --dir "$work/$cluster" || true; rm -rf "$work"' EXIT
mkdir -p "$out"

fill() { # MIB of values that are deleted again
  head -c 1000000 /dev/zero | tr '\0' v >"$work/mb"
  for ((i = 0; i < $1; i++)); do kvctl put "big/$((i % 10))" - <"$work/mb"; done
  kvctl delete-range big/ --yes
  for i in $(seq -w 60); do echo "{\"key\":\"user/$i\",\"value\":\"name $i ü\"}"; done | kvctl import -
  printf '\xff\x00\x01' | kvctl put bytes -
  kvctl put empty ''
  kvctl put large "$(head -c 50000 "$work/mb")"
  kvctl put session/alive x --ttl 800000h
  kvctl add counter 41
  kvctl add counter 1
  kvctl put user/01 changed
  kvctl put gone x
  kvctl del gone
  printf 'if:\n absent {t}/a\nthen:\n put {t}/a 1\n put {t}/b 2\n' | kvctl txn
}

archive() { tar --owner 0 --group 0 --numeric-owner --anchored --no-wildcards-match-slash "$@" -cz .; }

left() { # Logs name this machine, and the tests issue their own certificates.
  kvctl local down --dir "$work/$1"
  archive -C "$work/$1" --exclude './n?/log' --exclude './n?/data/store/ballast' --exclude ./cluster.certs >"$out/$1.tar.gz"
}

cluster=one
kvctl local up --dir "$work/one" --nodes 1 --shards 4
fill 60
"$bin/kvctl" scan -o ndjson >"$out/one.ndjson"
left one

cluster=three
kvctl local up --dir "$work/three" --nodes 3 --shards 4
fill 0
"$bin/kvctl" scan -o ndjson >"$out/three.ndjson"
kvctl put user/60 last
kvctl local kill --dir "$work/three" --all
left three

cluster=reshaped
kvctl local up --dir "$work/reshaped" --nodes 3 --shards 3 --secure -- --balance off
fill 0
kvctl role set readers --read user/ --may view
kvctl role set caches --read user/ --may lease
kvctl user set reader --roles readers,caches
kvctl user token reader
kvctl user set former --roles readers
kvctl user disable former

public_key=age13cuh6ld6cdylxzdm9e5kh8messngf3h00qryweavcf0yppmdx92q7drhns # of agekey_test.go
mkdir -p "$work/backups"
point() { # NAME of a state that the tests restore
  "$bin/kvctl" scan -o ndjson >"$work/backups/$1.ndjson"
  date -u +%Y-%m-%dT%H:%M:%S.%6NZ >"$work/backups/$1.time"
}
across() { # VALUE of a cross-shard transaction, which makes its change segment one of format 2
  printf 'then:\n put across/{a} "%s"\n put across/{b} "%s"\n put across/{c} "%s"\n' "$1" "$1" "$1" | kvctl txn --cross-slot
}
backup() {
  kvctl backup create --to "$work/backups/plain"
  kvctl backup create --to "$work/backups/encrypted" --to-key "$public_key"
}
backup
followers=()
for location in plain encrypted; do
  "$bin/kvctl" backup follow --to "$work/backups/$location" --every 1s 2>"$work/$location.log" &
  followers+=($!)
  until grep -Eqs '(keeping|recording) the changes' "$work/$location.log"; do kill -0 $!; sleep 0.2; done
done
kvctl put user/02 'before the split'
across 'before the split'
kvctl shard split 2
kvctl delete-range user/1 --yes
kvctl shard merge 3
kvctl expire user/03 800000h
point between
kvctl put user/02 'after the merge'
kvctl local up --dir "$work/reshaped" --nodes 4
kvctl shard move 2 --from n1 --to n4
backup
point backup
kvctl persist user/03
kvctl del user/04
across 'after the backup'
printf '\xfe\x00' | kvctl put bytes -
point latest
kill -TERM "${followers[@]}"
for pid in "${followers[@]}"; do wait "$pid"; done
mkdir -p "$out/backups"
archive -C "$work/backups" >"$out/backups/locations.tar.gz"

"$bin/kvctl" scan -o ndjson >"$out/reshaped.ndjson"
"$bin/kvctl" user list -o json >"$out/reshaped.user.json"
"$bin/kvctl" role list -o json >"$out/reshaped.role.json"
kvctl local kill --dir "$work/reshaped" --all
left reshaped
