#!/usr/bin/env bash
# Records the data directories and backups of a release: leave-data.sh BINDIR NAME
#
# It needs openssl, curl and unshare. BINDIR holds the release's kvnode and kvctl.
# testdata/NAME receives:
#   one       one node, stopped cleanly after its memtables were flushed
#   three     three nodes, killed right after an acknowledged write, user/60 = last
#   reshaped  a secure cluster with users, limits, settings, quotas, backup keys and a schedule,
#             killed after a split, a merge and a replica move
#   repaired  three nodes after a quorum recovery, two of which have set-aside replicas
#   locked    one node that crashed during a committed transaction with shared locks
#   backups   backups and the change segments around them, plain and encrypted
#   seeded    one node that was formed from those backups, and then killed
#   deleting  one node that was killed during a delete job
#   purged    one node that was killed after a purge of the change history
#   copysets  six nodes that were killed after they had formed two copysets
#   reshard   three nodes with keyspace notifications that were killed during a reshard
#   restores  one node that was killed during a full restore, another one during a restore with
#             --parts, and the location of both
#   restored  one node that was killed after a restore and the removal of its backup schedule
#   sites     a reloaded standby that was killed while it followed, and its primary, which was demoted
#             later; also that primary with the location as the standby's promotion left it.
#             Then a primary with a lease and its standby, both killed, and that standby after a
#             promotion that the primary has not acknowledged
#
# The first four have etcd namespaces, as have the backups, what is restored from them, and the first sites.
set -euo pipefail
bin=$(cd "$1" && pwd) out=$(cd "$(dirname "$0")" && pwd)/testdata/$2
work=$(mktemp -d)
export HOME=$work XDG_CONFIG_HOME=$work/config
kvctl() { "$bin/kvctl" "$@" >/dev/null; }
clean_up() {
  jobs -p | xargs -r kill || true
  for state in "$work"/*/cluster.json; do kvctl local down --dir "${state%/*}" || true; done
  rm -rf "$work"
}
trap clean_up EXIT
mkdir -p "$out"

redis() { # COMMAND... for the first node's Redis port, none of which may fail
  local address replies certs=$work/$cluster/cluster.certs/root
  address=$("$bin/kvctl" local status --dir "$work/$cluster" -o json | grep '"redis_address"' | sed -n 1p | cut -d'"' -f4)
  if [[ -d $certs ]]; then
    replies=$(printf '%s\r\n' "$@" 'ECHO done' QUIT | openssl s_client -quiet -verify_quiet -servername localhost -ignore_unexpected_eof \
      -connect "$address" -CAfile "$certs/ca.crt" -cert "$certs/user.crt" -key "$certs/user.key")
  else
    replies=$({ printf '%s\r\n' "$@" 'ECHO done' QUIT >&3 && cat <&3; } 3<>"/dev/tcp/${address/://}")
  fi
  [[ $replies == *done* ]] && ! grep '^-' <<<"$replies" >&2
}

etcd() { # USER METHOD JSON for the first node's gateway, which prints the response
  local address scheme=http tls=() certs=$work/$cluster/cluster.certs/root
  address=$("$bin/kvctl" local status --dir "$work/$cluster" -o json | grep '"etcd_address"' | sed -n 1p | cut -d'"' -f4)
  [[ ! -d $certs ]] || scheme=https tls=(--cacert "$certs/ca.crt")
  curl -sS --fail-with-body --noproxy '*' "${tls[@]}" -H "Authorization: $(<"$work/$cluster.$1.token")" -d "$3" "$scheme://$address/v3/$2"
}

pair() { # KEY VALUE as fields of a request, with the escapes of printf
  printf '"key":"%s","value":"%s"' "$(printf %b "$1" | base64)" "$(printf %b "$2" | base64)"
}

in_namespaces() { # METHOD JSON, as the user of default and as that of shop
  etcd unassigned "$@"
  etcd assigned "$@"
}

etcd_users() {
  kvctl role set tenant --databases etcd --read-all --write-all
  kvctl user set unassigned --roles tenant --namespace default
  kvctl user set assigned --roles tenant --namespace shop
  for user in unassigned assigned; do "$bin/kvctl" user token $user >"$work/$cluster.$user.token"; done
}

namespaces() { # version9_test.go knows these revisions.
  kvctl namespace create default --quota 0
  kvctl namespace create shop --quota 1GiB --retain-revisions 10000 --retain-for 800000h
  etcd_users
  for color in red green blue; do in_namespaces kv/put "{$(pair color $color)}"; done
  in_namespaces lease/grant '{"ID":7,"TTL":2880000000}'
  in_namespaces kv/put "{$(pair held x),\"lease\":7}"
  in_namespaces kv/put "{$(pair gone x)}"
  in_namespaces kv/deleterange "{\"key\":\"$(printf gone | base64)\"}"
  for user in unassigned assigned; do
    etcd $user kv/txn "{\"success\":[{\"request_put\":{$(pair owner $user)}},{\"request_put\":{$(pair bytes '\xff\x00')}}]}"
  done
  in_namespaces kv/compaction '{"revision":3}'
} >/dev/null

contents() { # PATH, without the suffixes. Only a scan has versions, and only an export has elements.
  "$bin/kvctl" scan -o ndjson >"$1.ndjson"
  "$bin/kvctl" export >"$1.export"
  if [[ -f $work/$cluster.assigned.token ]]; then
    { in_namespaces kv/range '{"key":"AA==","range_end":"AA=="}' && "$bin/kvctl" namespace list -o json; } >"$1.etcd"
  fi
}

flush() { # of so many keys that it is recorded as one change
  redis 'SELECT 2' "MSET $(seq -s ' ' -f '{flushed}%g x' 1100)" FLUSHDB 'SET survivor x'
}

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
  for db in 0 15; do
    redis "SELECT $db" "SET database $db" 'HSET hash a 1 b "\xff\x00" c 3' 'HDEL hash c' 'EXPIRE hash 2880000000' \
      "RPUSH list $(head -c 6000 "$work/mb") $(seq -s ' ' 1500)" 'LPOP list' 'LINSERT list BEFORE 3 inserted' \
      'SADD set a b c' 'ZADD sorted -inf a 1.5 b 2 c' 'XADD stream 1-1 a 1' 'XADD stream 2-1 a 2 b 3' \
      'XADD stream 3-1 a 4' 'XDEL stream 3-1' "SADD deleted $(seq -s ' ' 100)" 'DEL deleted' \
      "HSET wide $(seq -s ' ' 100)" "ZADD ranked $(seq -s ' ' 1000)" 'ZREMRANGEBYRANK ranked 0 9' \
      'XGROUP CREATE stream workers 0' 'XREADGROUP GROUP workers first STREAMS stream >' 'XACK stream workers 1-1'
  done
}

# This runs a command that stores the names of its user and its host. Unlike a function, it can be killed.
anonymously=(env USER=operator unshare --map-root-user --uts sh -c 'hostname localhost && exec "$@"' -)

quotas() {
  kvctl quota set user/ 1GiB
  kvctl quota set '' 500MB --database 15
}

numbered() { # PREFIX COUNT of keys to write
  seq -f "{\"key\":\"$1%g\",\"value\":\"x\"}" "$2" | kvctl import -
}

now() { date -u +%Y-%m-%dT%H:%M:%S.%6NZ; }

archive() { tar --owner 0 --group 0 --numeric-owner --anchored --no-wildcards-match-slash "$@" -cz .; }

left() { # CLUSTER [ARCHIVE]. Logs name this machine, and the tests issue their own certificates.
  kvctl local down --dir "$work/$1"
  archive -C "$work/$1" --exclude './n?/log' --exclude './n?/data/store/ballast' --exclude ./cluster.certs >"$out/${2:-$1}.tar.gz"
}

cluster=one
kvctl local up --dir "$work/one" --nodes 1 --shards 4
fill 60
namespaces
"$bin/kvctl" register ephemeral x --ttl 24h >/dev/null &
until kvctl get ephemeral 2>/dev/null; do kill -0 $!; sleep 0.2; done
kill -KILL $! # so that the key stays
contents "$out/one"
left one

cluster=three
kvctl local up --dir "$work/three" --nodes 3 --shards 4
fill 0
namespaces
flush
contents "$out/three"
kvctl put user/60 last
kvctl local kill --dir "$work/three" --all
left three

cluster=repaired
kvctl local up --dir "$work/repaired" --nodes 3 --shards 1
fill 0
namespaces
kvctl cluster verify # so that n1 has all of it
kvctl local kill --dir "$work/repaired" n1
kvctl put lost 'only in the set-aside replicas'
kvctl local kill --dir "$work/repaired" n2 n3
kvctl local restart --dir "$work/repaired" n1 --timeout 5s || true # it has no quorum
"${anonymously[@]}" true # so that the loop cannot fail forever for lack of a namespace
until "${anonymously[@]}" "$bin/kvctl" shard recover --yes >/dev/null; do sleep 1; done
kvctl local up --dir "$work/repaired"
until [[ $("$bin/kvctl" shard set-aside list -o json | grep -c '"shard": 2') == 2 ]]; do sleep 1; done
sleep 30 # for the new replicas
kvctl cluster verify
contents "$out/repaired"
left repaired

cluster=locked
kvctl local up --dir "$work/locked" --nodes 1 --shards 4 -- --fault-injection
fill 0
admin=$("$bin/kvctl" local status --dir "$work/locked" -o json | grep '"admin_address"' | cut -d'"' -f4)
contents "$out/locked"
kvctl put 'doomed/{a}' x
kvctl put 'doomed/{b}' x
curl -fsS -o /dev/null -X PUT -H 'Content-Type: application/json' -d '{"crash_at":"txn/committed"}' "http://$admin/faults"
if printf 'if:\n absent read/{a}\n absent read/{c}\nthen:\n del doomed/{a}\n del doomed/{b}\n' | kvctl txn --cross-slot --timeout 2s; then
  echo 'the node did not crash' >&2 && exit 1
fi
left locked

cluster=reshaped
kvctl local up --dir "$work/reshaped" --nodes 3 --shards 3 --secure -- --balance off
fill 0
namespaces
kvctl role set readers --read user/ --may view
kvctl role set caches --read user/ --may lease
kvctl role set elsewhere --databases 15 --read-all
kvctl user set reader --roles readers,caches,elsewhere \
  --max-connections 50 --max-rate 1000 --max-watches 5 --max-memory 64MiB --max-bandwidth 10MiB
kvctl user token reader
kvctl user set former --roles readers
kvctl user disable former
kvctl user set deleted --roles readers
kvctl user delete deleted
kvctl settings set max-value-bytes 2MiB
kvctl settings set repair-after 45m
kvctl settings set previous-values user/
kvctl settings set verify-rate auto
quotas

public_key=age13cuh6ld6cdylxzdm9e5kh8messngf3h00qryweavcf0yppmdx92q7drhns # of agekey_test.go
mkdir -p "$work/backups"
point() { # NAME of a state that the tests restore
  contents "$work/backups/$1"
  now >"$work/backups/$1.time"
}
across() { # VALUE of a cross-shard transaction, which makes its change segment one of format 2
  printf 'then:\n put across/{a} "%s"\n put across/{b} "%s"\n put across/{c} "%s"\n' "$1" "$1" "$1" | kvctl txn --cross-slot
}
backup() {
  kvctl backup create --to "$work/backups/plain" --no-encryption
  kvctl backup create --to "$work/backups/encrypted" --to-key "$public_key"
}
backup
followers=()
for location in plain encrypted; do
  keys=()
  [[ $location == encrypted ]] || keys=(--no-encryption)
  "$bin/kvctl" backup follow --to "$work/backups/$location" "${keys[@]}" --every 1s 2>"$work/$location.log" &
  followers+=($!)
  until grep -Eqs '(keeping|recording) the changes' "$work/$location.log"; do kill -0 $!; sleep 0.2; done
done
kvctl put user/02 'before the split'
across 'before the split'
redis 'HSET hash d 4' 'LPOP list 2' 'SREM set a' 'ZINCRBY sorted 1 b' 'XADD stream 4-1 a 5' 'SELECT 1' 'RPUSH new a'
redis 'XREADGROUP GROUP workers second STREAMS stream >' 'XCLAIM stream workers second 0 2-1' 'RENAME wide {wide}renamed'
in_namespaces kv/put "{$(pair moment 'before the split')}" >/dev/null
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
redis 'LMOVE list moved LEFT RIGHT' 'ZPOPMAX sorted' 'XTRIM stream MAXLEN 1' 'SELECT 15' 'DEL set' 'SET hash replaced'
printf '\xfe\x00' | kvctl put bytes -
in_namespaces kv/put "{$(pair moment 'after the backup')}" >/dev/null
in_namespaces kv/deleterange "{\"key\":\"$(printf bytes | base64)\"}" >/dev/null
flush
point latest
kill -TERM "${followers[@]}"
for pid in "${followers[@]}"; do wait "$pid"; done
mkdir -p "$out/backups"
archive -C "$work/backups" >"$out/backups/locations.tar.gz"

kvctl backup schedule set --to "$work/scheduled" --every 1h --keep 30d --continuous
until "$bin/kvctl" backup schedule show -o json >"$out/reshaped.schedule.json" &&
  grep -q '"last": {' "$out/reshaped.schedule.json"; do sleep 0.2; done
contents "$out/reshaped"
"$bin/kvctl" user list -o json >"$out/reshaped.user.json"
"$bin/kvctl" role list -o json >"$out/reshaped.role.json"
kvctl local kill --dir "$work/reshaped" --all
left reshaped

cluster=seeded # kvctl local up would form an empty cluster, so it only adopts this node afterward.
mkdir -p "$work/seeded/n1"
"$bin/kvnode" --name n1 --data-dir "$work/seeded/n1/data" --listen 127.0.0.1:17401 \
  --gossip-listen 127.0.0.1:17301 --admin-listen 127.0.0.1:0 --etcd-listen 127.0.0.1:17201 2>"$work/seeded/n1/log" &
kvctl cluster init --endpoints 127.0.0.1:17401 --wait --shards 2 --replication-factor 1 \
  --from "$work/backups/plain" --at latest --no-access
kvctl local up --dir "$work/seeded" --nodes 1
etcd_users
contents "$out/seeded"
kvctl local kill --dir "$work/seeded" --all
left seeded

cluster=deleting
kvctl local up --dir "$work/deleting" --nodes 1 --shards 2
fill 0
numbered logs/old/ 135
kvctl delete-range logs/ --yes --detach --rate 10
numbered logs/new/ 40 # The job must spare these.
mapfile -t renewals < <(seq -f 'EXPIRE logs/old/%g 2880000000' 135) # A new TTL must not spare a key.
redis "${renewals[@]}"
contents "$out/deleting"
sed -i '\|"key":"logs/old/|d' "$out"/deleting.{ndjson,export}
# The job saves its position after ten seconds, and the tests wait for the rest at the same rate.
while (($("$bin/kvctl" count logs/old/) > 20)); do sleep 0.1; done
kvctl local kill --dir "$work/deleting" --all
left deleting

cluster=purged
kvctl local up --dir "$work/purged" --nodes 1 --shards 2
fill 0
kvctl scan mistake --report 2>&1 | sed -n 's/.*token: //p' >"$out/purged.token"
kvctl put mistake 'a purged value'
"$bin/kvctl" scan mistake -o ndjson >"$out/purged.item.json"
kvctl del mistake
kvctl history purge --yes
kvctl put user/02 'after the purge'
contents "$out/purged"
kvctl local kill --dir "$work/purged" --all
left purged

cluster=copysets
kvctl local up --dir "$work/copysets" --nodes 6 --shards 2
fill 0
until "$bin/kvctl" cluster plan -o json >"$out/copysets.plan.json" &&
  grep -q '"nodes"' "$out/copysets.plan.json"; do sleep 0.2; done
kvctl cluster plan --watch
contents "$out/copysets"
kvctl local kill --dir "$work/copysets" --all
left copysets

cluster=reshard
kvctl local up --dir "$work/reshard" --nodes 3 --shards 2
fill 0
kvctl settings set notify-keyspace-events Egx
contents "$out/reshard"
kvctl node cordon n3 --for 1m # so that the reshard waits
kvctl cluster reshard 3
"$bin/kvctl" cluster reshard -o json | grep '"state": "running"' >/dev/null
kvctl local kill --dir "$work/reshard" --all
left reshard

mkdir -p "$out/restores"
kvctl local up --dir "$work/source" --nodes 1 --shards 2
seq -f '{"key":"key/%g","value":"a value that is being restored"}' 1500 | kvctl import -
kvctl backup create --to "$work/unfinished"
"$bin/kvctl" scan -o ndjson >"$out/restores/location.ndjson"
kvctl local down --dir "$work/source"
archive -C "$work/unfinished" >"$out/restores/location.tar.gz"
interrupted() { # CLUSTER SECONDS FLAG... of a restore that is killed after that time
  kvctl local up --dir "$work/$1" --nodes 1 --shards 2
  "${anonymously[@]}" "$bin/kvctl" backup restore --from "$work/unfinished" "${@:3}" &
  sleep "$2" # The cluster serves no reads, so its keys cannot be counted.
  kill -KILL $!
  { "$bin/kvctl" cluster status -o json || true; } | grep '"restoring"' | cut -d'"' -f4 >"$out/restores/$1.mark"
  kvctl local kill --dir "$work/$1" --all
  left "$1" "restores/$1"
}
# A process saves a checkpoint after ten seconds, or 300 keys. Of the three parts, one is done, one is
# held and one has not begun.
interrupted plain 16 --rate 1KiB
interrupted shared 31 --rate 3KiB --parts 3

# The remaining clusters store the absolute path of their location. This one leads into the directory
# of the node that opens it, wherever a test unpacks that.
location=/proc/self/cwd/location
await_time() { # FIELD COMMAND... waits until a time that kvctl prints has passed the present
  local present
  present=$(now)
  until [[ $("$bin/kvctl" "${@:2}" -o json | grep "\"$1\"" | cut -d'"' -f4) > $present ]]; do sleep 0.2; done
}

cluster=restored
kvctl local up --dir "$work/restored" --nodes 1 --shards 2
kvctl backup schedule set --to $location --every 6h --keep 12h --continuous --changes-every 1s
await_time changes_until backup schedule show
kvctl backup restore --from "$work/backups/plain" --at latest --no-access
etcd_users
await_time changes_until backup schedule show
kvctl backup schedule remove
contents "$out/restored"
kvctl local kill --dir "$work/restored" --all
left restored

cluster=demoted out=$out/sites
mkdir -p "$out"
kvctl local up --dir "$work/standby" --nodes 1 --shards 3 --first-port 18401
kvctl cluster context standby
ln -s "$work/demoted/n1/location" "$work/standby/n1/location"
kvctl local up --dir "$work/demoted" --nodes 1 --shards 2
fill 0
namespaces
kvctl settings set max-value-bytes 2MiB
kvctl backup schedule set --to $location --every 6h --keep 12h --continuous --changes-every 1s
await_time changes_until backup schedule show
kvctl standby follow --context standby --from $location --wait
kvctl standby reload --context standby --yes --wait
across 'before the standby was killed'
redis 'RPUSH list before' 'HSET hash d 4' 'DEL user/04'
in_namespaces kv/put "{$(pair moment 'before the standby was killed')}" >/dev/null
await_time complete_until standby status --context standby
kvctl local kill --dir "$work/standby" --all
across 'after the standby was killed'
redis 'RPUSH list after' 'LPOP list 2' 'DEL user/05' 'EXPIRE user/03 2880000000' 'SELECT 15' 'SREM set a'
in_namespaces kv/put "{$(pair moment 'after the standby was killed')}" >/dev/null
flush
kvctl settings set repair-after 45m
quotas
contents "$out/latest"
now >"$out/latest.time"
await_time changes_until backup schedule show
kvctl standby demote
left demoted
rm "$work/standby/n1/location"
cp -r "$work/demoted/n1/location" "$work/standby/n1"
left standby

kvctl local up --dir "$work/standby"
kvctl standby promote --lossless
kvctl local down --dir "$work/standby"
cp -r "$work/standby/n1/location" "$work/demoted/n1"
left demoted replaced

cluster=leased
kvctl local up --dir "$work/unfenced" --nodes 1 --shards 2 --first-port 18401
kvctl cluster context unfenced
ln -s "$work/leased/n1/location" "$work/unfenced/n1/location"
kvctl local up --dir "$work/leased" --nodes 1 --shards 2
kvctl put counter 42
kvctl backup schedule set --to $location --every 6h --keep 12h --continuous --changes-every 1s
await_time changes_until backup schedule show
kvctl standby follow --context unfenced --from $location --wait
kvctl standby lease 30s
until "$bin/kvctl" standby status --context unfenced -o json | grep '"lease_s": 30' >/dev/null; do sleep 0.2; done
kvctl local kill --dir "$work/leased" --all
kvctl local kill --dir "$work/unfenced" --all
left leased
rm "$work/unfenced/n1/location"
cp -r "$work/leased/n1/location" "$work/unfenced/n1"
left unfenced leased-standby

kvctl local up --dir "$work/unfenced"
kvctl standby promote --primary-is-stopped
kvctl local kill --dir "$work/unfenced" --all
left unfenced
