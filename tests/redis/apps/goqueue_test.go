//go:build unix

// This file has a small job queue that is driven by scripts. It needs nothing but Go, so the gate runs it.

package apps

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringfort/ringfort/tests/harness"
)

const (
	queuePrefix   = "{jobs}:"
	cancelChannel = "cancellations"
	leaseTicks    = 1000
)

// queueKeys are the keys that every script declares. The scripts compute the keys of jobs themselves.
var queueKeys = []string{
	queuePrefix + "pending", queuePrefix + "active", queuePrefix + "leases",
	queuePrefix + "scheduled", queuePrefix + "completed", queuePrefix + "failed",
}

func queueScript(body string) *redis.Script {
	return redis.NewScript(`
		local pending, active, leases, scheduled, completed, failed = unpack(KEYS)
		local prefix, now = ARGV[1], tonumber(ARGV[2])
		local function job(id) return prefix .. 'job:' .. id end
		local function release(id)
			redis.call('LPUSH', pending, id)
			redis.call('HSET', job(id), 'state', 'pending')
		end` + body)
}

var (
	// enqueueScript returns 0 if the job's ID is taken.
	enqueueScript = queueScript(`
		local id, kind, payload, attempts, due = unpack(ARGV, 3)
		if not redis.call('SET', prefix .. 'unique:' .. id, kind, 'NX', 'EX', 3600) then return 0 end
		redis.call('HSET', job(id), 'kind', kind, 'payload', payload, 'allowed', attempts, 'state', 'scheduled')
		if tonumber(due) > now then redis.call('ZADD', scheduled, due, id) else release(id) end
		return 1`)

	// releaseScript makes jobs pending that are due, or whose lease has expired.
	releaseScript = queueScript(`
		for _, set in ipairs({scheduled, leases}) do
			for _, id in ipairs(redis.call('ZRANGEBYSCORE', set, '-inf', now, 'LIMIT', 0, 100)) do
				redis.call('ZREM', set, id)
				redis.call('LREM', active, 0, id)
				release(id)
			end
		end
		return redis.status_reply('OK')`)

	// takeScript returns the ID, kind, payload and attempt of a job, or nil.
	takeScript = queueScript(`
		local id = redis.call('RPOPLPUSH', pending, active)
		if not id then return nil end
		redis.call('ZADD', leases, now + ARGV[3], id)
		redis.call('HSET', job(id), 'state', 'active')
		local fields = redis.call('HMGET', job(id), 'kind', 'payload')
		return {id, fields[1], fields[2], tostring(redis.call('HINCRBY', job(id), 'attempt', 1))}`)

	finishScript = queueScript(`
		local id, succeeded, result = ARGV[3], ARGV[4] == '1', ARGV[5]
		if redis.call('LREM', active, 0, id) == 0 or redis.call('ZREM', leases, id) == 0 then
			return redis.error_reply('INACTIVE the job is not active')
		end
		if redis.call('INCR', prefix .. 'runs') == 1 then
			redis.call('EXPIREAT', prefix .. 'runs', redis.call('TIME')[1] + 3600)
		end
		local set, state = failed, 'failed'
		if succeeded then
			set, state = completed, 'completed'
		elseif tonumber(redis.call('HGET', job(id), 'attempt')) < tonumber(redis.call('HGET', job(id), 'allowed')) then
			set, state = scheduled, 'scheduled'
		end
		redis.call('ZADD', set, now, id)
		redis.call('HSET', job(id), 'state', state, 'result', result)
		return redis.status_reply('OK')`)

	runNowScript = queueScript(`
		if redis.call('ZREM', scheduled, ARGV[3]) == 0 then return 0 end
		release(ARGV[3])
		return 1`)

	// inspectScript returns the size of each of queueKeys, and then the bytes of those keys and their jobs.
	inspectScript = queueScript(`
		local counts, bytes = {}, 0
		for _, key in ipairs(KEYS) do
			local ids = redis.call(redis.call('TYPE', key).ok == 'list' and 'LRANGE' or 'ZRANGE', key, 0, -1)
			table.insert(counts, table.getn(ids))
			bytes = bytes + (redis.call('MEMORY', 'USAGE', key) or 0)
			for _, id in ipairs(ids) do bytes = bytes + redis.call('MEMORY', 'USAGE', job(id)) end
		end
		table.insert(counts, bytes)
		return counts`)

	// clearScript deletes one of the sorted sets with its jobs, and returns their number.
	clearScript = queueScript(`
		local set = prefix .. ARGV[3]
		local ids = redis.call('ZRANGE', set, 0, -1)
		for _, id in ipairs(ids) do redis.call('DEL', job(id), prefix .. 'unique:' .. id) end
		return redis.call('ZREMRANGEBYSCORE', set, '-inf', '+inf')`)
)

// goQueue is one process's connection to the queue. All processes share a clock that the test advances.
type goQueue struct {
	*redis.Client
	clock *atomic.Int64
}

// openGoQueue turns off the retries of go-redis, which would repeat a slow script.
func openGoQueue(t *testing.T, address string, clock *atomic.Int64) goQueue {
	client := redis.NewClient(&redis.Options{Addr: address, ReadTimeout: timeout, MaxRetries: -1})
	t.Cleanup(func() { harness.Check(t, client.Close()) })
	return goQueue{client, clock}
}

// run sends the script's digest, and its text only if the server does not know the digest.
func (q goQueue) run(ctx context.Context, script *redis.Script, args ...any) *redis.Cmd {
	return script.Run(ctx, q, queueKeys, append([]any{queuePrefix, q.clock.Load()}, args...)...)
}
