package sim

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/tests/respclient"
	"github.com/ringfort/ringfort/tests/workload"
)

// This file has the readers of the Redis ports.

// redisRead is a command on a ledger, and the meaning of its reply.
type redisRead struct {
	command []string
	note    func(*sighting, respclient.Reply)
}

func redisMGET(prefix string) redisRead {
	keys := possibleKeys(prefix)
	return redisRead{append([]string{"MGET"}, keys...), func(seen *sighting, reply respclient.Reply) {
		for i, key := range keys {
			seen.add(keyFact(key, reply.Items[i].Text))
		}
	}}
}

func redisKEYS(prefix string) redisRead {
	return redisRead{[]string{"KEYS", prefix + "*"}, func(seen *sighting, reply respclient.Reply) {
		var keys []string
		for _, item := range reply.Items {
			keys = append(keys, item.Text)
		}
		seen.add(namesFact(prefix, keys))
	}}
}

// redisSCAN shows one moment only in a transaction or a script. It counts if one page has all keys.
func redisSCAN(prefix string) redisRead {
	return redisRead{[]string{"SCAN", "0", "MATCH", prefix + "*"}, func(seen *sighting, reply respclient.Reply) {
		if reply.Items[0].Text == "0" {
			redisKEYS(prefix).note(seen, reply.Items[1])
		}
	}}
}

// redisDBSIZE says nothing about a ledger that shares its database.
func redisDBSIZE(prefix string) redisRead {
	return redisRead{[]string{"DBSIZE"}, func(seen *sighting, reply respclient.Reply) {
		if prefix == lone {
			seen.add(countFact(prefix, uint64(reply.Int)))
		}
	}}
}

// redis sends commands to a database of a node's plain port, and returns the last reply.
func (a *actor) redis(node, database int, commands ...[]string) (respclient.Reply, error) {
	kv := respclient.New(a.cluster.Dial, portAddress(a.cluster.Servers[node].Address(), workload.Redis))
	defer kv.Close()
	replies, err := kv.Pipeline(a.ctx, append([][]string{{"SELECT", fmt.Sprint(database)}}, commands...)...)
	if err != nil {
		return respclient.Reply{}, err
	}
	last := replies[len(replies)-1]
	return last, errorIn(replies...)
}

func errorIn(replies ...respclient.Reply) (err error) {
	for _, reply := range replies {
		if reply.Kind == respclient.Error {
			return errors.New(reply.Text)
		}
		err = errors.Join(err, errorIn(reply.Items...))
	}
	return err
}

// redisLedgers draws a database, and ledgers of it.
func (a *actor) redisLedgers() (database int, prefixes []string) {
	if a.rng.IntN(2) == 0 {
		return loneDatabase, []string{lone}
	}
	return 0, a.someLedgers()
}

// readRedis passes the reply to the last command to note.
func (a *actor) readRedis(name string, database int, commands [][]string, note func(*sighting, respclient.Reply)) error {
	return a.during(name, func(seen *sighting) error {
		return a.onSomeNode(func(node int) error {
			reply, err := a.redis(node, database, commands...)
			if err == nil {
				note(seen, reply)
			}
			return err
		})
	})
}

func redisCommand(of func(prefix string) redisRead) func(*actor, string) error {
	return func(a *actor, name string) error {
		database, prefixes := a.redisLedgers()
		read := of(prefixes[0])
		return a.readRedis(name, database, [][]string{read.command}, read.note)
	}
}

// someRedisReads draws the commands of a transaction or a script, whose reply has one item for each.
func (a *actor) someRedisReads() (database int, commands [][]string, note func(*sighting, respclient.Reply)) {
	database, prefixes := a.redisLedgers()
	choices := []func(string) redisRead{redisMGET, redisKEYS, redisSCAN}
	if database == loneDatabase {
		choices = append(choices, redisDBSIZE)
	}
	var reads []redisRead
	for range 1 + a.rng.IntN(3) {
		read := choices[a.rng.IntN(len(choices))](prefixes[a.rng.IntN(len(prefixes))])
		reads = append(reads, read)
		commands = append(commands, read.command)
	}
	if database == 0 && a.rng.IntN(2) == 0 {
		commands = append(commands, []string{"SET", a.receipt(), ""})
	}
	return database, commands, func(seen *sighting, reply respclient.Reply) {
		for i, read := range reads {
			read.note(seen, reply.Items[i])
		}
	}
}

func (a *actor) redisMulti(name string) error {
	database, commands, note := a.someRedisReads()
	return a.readRedis(name, database, slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}}), note)
}

const runCommands = `local replies = {}
for i, command in ipairs(cjson.decode(ARGV[1])) do replies[i] = redis.call(unpack(command)) end
return replies`

func (a *actor) redisScript(name string) error {
	database, commands, note := a.someRedisReads()
	encoded, err := json.Marshal(commands)
	if err != nil {
		return err
	}
	return a.readRedis(name, database, [][]string{{"EVAL", runCommands, "0", string(encoded)}}, note)
}

// redisClusterMGET tries nodes until one leads the slot.
func (a *actor) redisClusterMGET(name string) error {
	read := redisMGET(tagged)
	return a.during(name, func(seen *sighting) error {
		for deadline := time.Now().Add(readerTimeout); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
			var reply respclient.Reply
			err := a.onSomeNode(func(node int) error {
				raw, err := a.cluster.Dial(a.ctx, portAddress(a.cluster.Servers[node].Address(), workload.RedisCluster))
				if err != nil {
					return err
				}
				conn := respclient.NewConn(raw)
				defer conn.Close()
				if reply, err = conn.Do(a.ctx, read.command...); err != nil || reply.Code() == "MOVED" {
					return err
				}
				return errorIn(reply)
			})
			if err != nil {
				return err
			}
			if reply.Code() != "MOVED" {
				read.note(seen, reply)
				return nil
			}
		}
		return errors.New("every node redirects the command")
	})
}

const (
	seatRace     = "Redis scripts that compete for a seat"
	seatDatabase = 2
)

// seatCounts are the ways in which a script can count the seats that are taken. SCAN needs one page here.
var seatCounts = []string{
	`#redis.call('KEYS', 'seat/*')`, `#redis.call('SCAN', 0, 'MATCH', 'seat/*')[2]`, `redis.call('DBSIZE')`,
}

// competeForSeat runs scripts together that each take a seat only if none is taken.
func (a *actor) competeForSeat() (string, error) {
	const rivals = 3
	var seats [rivals]string
	var next, winners atomic.Int32
	err := a.together(rivals, func(a *actor) error {
		seat := fmt.Sprint("seat/", a.now())
		seats[next.Add(1)-1] = seat
		script := "if " + seatCounts[a.rng.IntN(len(seatCounts))] + " > 0 then return 0 end redis.call('SET', KEYS[1], 1) return 1"
		return a.onSomeNode(func(node int) error {
			reply, err := a.redis(node, seatDatabase, []string{"EVAL", script, "1", seat})
			winners.Add(int32(reply.Int))
			return err
		})
	})
	if n := winners.Load(); n > 1 {
		return seatRace, fmt.Errorf("%w: %d scripts have got the only seat", errWrongResult, n)
	}
	return seatRace, errors.Join(err, a.onSomeNode(func(node int) error {
		_, err := a.redis(node, seatDatabase, append([]string{"DEL"}, seats[:]...))
		return err
	}))
}
