package resp

import (
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/glob"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the commands about the server.

// redisVersion is the release whose behavior the commands follow. Clients choose features by it.
const redisVersion = "7.0.15"

// lines formats alternating names and values as INFO does.
func lines(pairs ...any) string {
	var text strings.Builder
	for pair := range slices.Chunk(pairs, 2) {
		fmt.Fprintf(&text, "%s:%v\r\n", pair[0], pair[1])
	}
	return text.String()
}

var infoSections = []string{"Server", "Clients", "Memory", "Persistence", "Stats", "Replication", "CPU", "Commandstats", "Errorstats", "Cluster", "Keyspace"}

func (c *conn) info(args [][]byte) protocol.Value {
	asks := func(names ...string) bool {
		return slices.ContainsFunc(args[1:], func(arg []byte) bool {
			return slices.ContainsFunc(names, func(name string) bool { return command.Is(arg, name) })
		})
	}
	titles := infoSections
	if c.sentinel {
		titles = sentinelInfoSections
	}
	var sections []string
	if asks("limits") && !c.sentinel { // Redis has no such section, so it comes only when it is named
		sections = append(sections, "# Limits\r\n"+c.limits())
	}
	for _, title := range titles {
		named := asks(strings.ToLower(title))
		if !named && !asks("all", "everything") && (title == "Commandstats" || len(args) > 1 && !asks("default")) {
			continue
		}
		text := c.infoSection(title)
		switch {
		case title != "Keyspace":
		case named:
			if err := c.opts.Executor.AuthorizeScan(c.inDatabase(), client.All()); err != nil {
				return command.Failure(err)
			}
			text = c.estimateKeys()
		case c.opts.Executor.ReadsAll(c.ctx, c.env.Database): // clients send a bare INFO when they connect, whatever they may read
			text = c.estimateKeys()
		}
		sections = append(sections, "# "+title+"\r\n"+text)
	}
	return protocol.Verbatim(strings.Join(sections, "\r\n"))
}

func (c *conn) infoSection(title string) string {
	switch title {
	case "Server":
		_, port := splitAddress(c.socket.raw.LocalAddr().String())
		uptime := time.Since(c.started)
		return lines("redis_version", redisVersion, "ringfort_version", c.opts.Version, "redis_mode", c.mode(), "process_id", os.Getpid(),
			"os", runtime.GOOS+" "+runtime.GOARCH, "arch_bits", strconv.IntSize,
			"run_id", c.opts.Self, "tcp_port", port, "uptime_in_seconds", int(uptime.Seconds()), "uptime_in_days", int(uptime.Hours()/24))
	case "Clients":
		return lines("connected_clients", len(c.connections()), "blocked_clients", c.blocked.Load(), "maxclients", c.opts.MaxClients)
	case "Memory":
		return c.memoryStats(c.evictionPolicy())
	case "CPU":
		return cpuStats()
	case "Persistence":
		return lines("loading", 0, "aof_enabled", 1)
	case "Stats":
		return c.totalStats()
	case "Replication":
		if !c.isPrimary() {
			return lines("role", "slave", "master_link_status", "down", "connected_slaves", 0)
		}
		return lines("role", "master", "connected_slaves", 0)
	case "Commandstats":
		return c.commandStats()
	case "Errorstats":
		return c.errorStats()
	case "Sentinel":
		return c.sentinelInfo()
	case "Cluster":
		return lines("cluster_enabled", protocol.Bool(c.cluster).Int)
	}
	return ""
}

// evictionPolicy ignores quotas for a prefix, because job queues beside a cache would warn about them.
func (c *conn) evictionPolicy() string {
	if _, wholeDatabase := c.opts.Evictions(c.env.Database); wholeDatabase {
		return "volatile-ttl"
	}
	return "noeviction"
}

// settings are the configuration parameters that tools ask for, as they apply to Ringfort.
func (c *conn) settings() map[string]string {
	return map[string]string{
		"appendonly": "yes", "appendfsync": "always", "save": "", "databases": c.databases().String(), "timeout": "0",
		"maxmemory": "0", "maxmemory-policy": c.evictionPolicy(), notificationsSetting: string(c.opts.Notifier.Classes()),
		"maxclients": strconv.Itoa(c.opts.MaxClients), "proto-max-bulk-len": strconv.Itoa(c.env.MaxValueBytes()),
	}
}

func (c *conn) configGet(args [][]byte) protocol.Value {
	settings := c.settings()
	var pairs []protocol.Value
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if slices.ContainsFunc(args[2:], func(arg []byte) bool { return glob.Pattern(strings.ToLower(string(arg))).Matches(name) }) {
			pairs = append(pairs, protocol.Bulk(name), protocol.Bulk(settings[name]))
		}
	}
	return protocol.Map(pairs...)
}

// configSet accepts only the values that already apply, except for keyspace notifications.
func (c *conn) configSet(args [][]byte) protocol.Value {
	if len(args)%2 != 0 {
		return command.ErrSyntax
	}
	settings := c.settings()
	var classes *string
	for pair := range slices.Chunk(args[2:], 2) {
		if command.Is(pair[0], notificationsSetting) {
			classes = new(string(pair[1]))
			continue
		}
		if value, known := settings[strings.ToLower(string(pair[0]))]; !known || value != string(pair[1]) {
			return protocol.Errorf("ERR CONFIG SET cannot change '%.128s': Ringfort has no such setting, or a fixed value for it", pair[0])
		}
	}
	if classes == nil {
		return protocol.OK
	}
	if err := c.opts.SetNotifications(c.ctx, *classes); err != nil {
		return command.Failure(err)
	}
	return protocol.OK
}

func (c *conn) helloRole() string {
	if c.isPrimary() {
		return "master"
	}
	return "replica"
}

func role(c *conn, _ [][]byte) protocol.Value {
	if c.sentinel {
		return c.sentinelRole()
	}
	if !c.isPrimary() { // as a replica that has no link, because the sites do not know each other's addresses
		return protocol.Array(protocol.Bulk("slave"), protocol.Bulk("?"), protocol.Int(0), protocol.Bulk("connect"), protocol.Int(-1))
	}
	return protocol.Array(protocol.Bulk("master"), protocol.Int(0), protocol.Array())
}

// wait returns at once with the number of followers in a quorum, which have every acknowledged write.
func (c *conn) wait(args [][]byte) protocol.Value {
	for _, arg := range args[1:] {
		if _, valid := protocol.ParseInt(arg); !valid {
			return command.ErrNotInteger
		}
	}
	followers := -1
	for _, record := range c.opts.Executor.Map().Records() {
		voters := 0
		for _, r := range record.Replicas {
			if r.Role == shardmap.Voter {
				voters++
			}
		}
		if followers < 0 || voters/2 < followers {
			followers = voters / 2
		}
	}
	return protocol.Int(max(followers, 0))
}

// lastSave is now, because every acknowledged write is on disk.
func (c *conn) lastSave([][]byte) protocol.Value { return protocol.Int(c.opts.Executor.Now().Unix()) }
