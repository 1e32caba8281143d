package costs

// row gives the cost of the commands in its examples, which are separated by semicolons.
type row struct {
	cost     string
	growth   growth // of the examples, with the size of the collections
	note     string
	examples string
}

const trimNote = "Plus the removed elements, up to 4,096 of them."

// trimming allows for the walk that finds a range to be large.
func trimming(cost int) int { return cost + 4096 }

// table has every command that can run in a transaction. See fill for the keys. MID stands for the number of
// the middle element, NEAR for that of the fifth after it, and WORD for the middle member of @words.
var table = []struct {
	heading string
	rows    []row
}{
	{"Hashes", []row{
		{"k", constant, "", "hset @hash MID v new v; hmset @hash new v; hsetnx @hash new v; hincrby @hash MID 1; " +
			"hincrbyfloat @hash MID 1; hdel @hash MID; hget @hash MID; hmget @hash MID new; hexists @hash MID; " +
			"hstrlen @hash MID; hlen @hash; hrandfield @hash 20; hscan @hash 0"},
		{"n", linear, "", "hgetall @hash; hkeys @hash; hvals @hash"},
	}},
	{"Lists", []row{
		{"k", constant, "", "lpush @list v; rpush @list v; lpushx @list v; rpushx @list v; lpop @list; rpop @list 5; " +
			"llen @list; lmove @list @new left right; rpoplpush @list @list; lmpop 1 @list left count 5; blpop @list 0; " +
			"brpop @list 0; blmove @list @new right left 0; brpoplpush @list @new 0; blmpop 0 1 @list right"},
		{"log n + k", logarithmic, "Only `k` without gaps from `LREM`.", "lindex @list MID; lset @list MID v; lrange @list MID NEAR"},
		{"log n", trimming, trimNote, "ltrim @list MID NEAR"},
		{"n", linear, "They search from one end.", "lrem @list 1 MID; lpos @list MID; linsert @list before MID v"},
	}},
	{"Sets", []row{
		{"k", constant, "", "sadd @set new; srem @set MID; spop @set 20; sismember @set MID; smismember @set MID new; " +
			"scard @set; srandmember @set -20; sscan @set 0; smove @set @few MID"},
		{"n", linear, "", "smembers @set; sunion @set @few; sunionstore @new @set @few"},
		{"m", constant, "`m` is the size of the smallest set.", "sinter @set @few; sinterstore @new @set @few; sintercard 2 @set @few; sintercard 2 @set @set limit 1"},
		{"m", constant, "`m` is the size of the first set.", "sdiff @few @set; sdiffstore @new @few @set"},
	}},
	{"Sorted sets", []row{
		{"k", constant, "", "zcard @zset; zscore @zset MID; zmscore @zset MID new; zrandmember @zset 20; zscan @zset 0"},
		{"log n + k", logarithmic, "", "zadd @zset MID new; zincrby @zset 7 MID; zrem @zset MID; zpopmin @zset; zpopmax @zset 5; " +
			"zmpop 1 @zset max; bzpopmin @zset 0; bzpopmax @zset 0; bzmpop 0 1 @zset min; zrangebyscore @zset MID NEAR; " +
			"zrevrangebyscore @zset inf -inf limit 0 5; zrangebylex @words [WORD + limit 0 5; zrevrangebylex @words [WORD - limit 0 5"},
		{"log n + k", logarithmic, "", "zrank @zset MID; zrevrank @zset MID; zcount @zset 5 MID; zlexcount @words - [WORD; zrange @zset MID NEAR; " +
			"zrange @zset -inf inf byscore limit MID 5; zrevrange @zset MID NEAR; zrangestore @new @zset MID NEAR"},
		{"log n", trimming, trimNote, "zremrangebyrank @zset 5 MID; zremrangebyscore @zset 5 MID; zremrangebylex @words - [WORD"},
		{"n", linear, "", "zunion 2 @zset @few; zunionstore @new 2 @zset @few"},
		{"m", constant, "`m` is the size of the smallest set.", "zinter 2 @zset @few; zinterstore @new 2 @zset @few; zintercard 2 @zset @few"},
		{"m", constant, "`m` is the size of the first set.", "zdiff 2 @few @zset; zdiffstore @new 2 @few @zset"},
	}},
	{"Streams", []row{
		{"k", constant, "", "xlen @stream; xrange @stream MID NEAR; xrevrange @stream + - count 5; xread count 5 streams @stream MID"},
		{"log n + k", logarithmic, "", "xadd @stream * f v; xdel @stream MID-1"},
		{"log n", trimming, trimNote, "xtrim @stream maxlen 5; xtrim @stream minid MID"},
	}},
	{"Consumer groups", []row{
		{"k", constant, "", "xreadgroup group g b count 5 streams @stream >; xreadgroup group g a count 5 streams @stream MID; " +
			"xack @stream g 1-1 MID-1; xclaim @stream g b 0 MID-1; xautoclaim @stream g b 0 MID count 5; " +
			"xpending @stream g MID + 5; xpending @stream g - + 5 a; xinfo stream @stream; xinfo groups @stream; xinfo consumers @stream g"},
		{"m", constant, "Without a range, and with `FULL`. `m` is the number of consumers.", "xpending @stream g; xinfo stream @stream full"},
		{"n", linear, "With `IDLE`, it steps over the pending entries that are not idle.", "xpending @stream g idle 999999 - + 5"},
		{"1", constant, "Pending entries are reclaimed in the background.", "xgroup destroy @stream g; xgroup delconsumer @stream g a"},
		{"1", constant, "", "xgroup create @stream new MID; xgroup setid @stream g MID; xgroup createconsumer @stream g b; xsetid @stream 999999"},
	}},
	{"Keys and strings", []row{
		{"1", constant, "Elements are reclaimed in the background.", "del @zset; unlink @list; set @hash v; setex @set 9 v; " +
			"psetex @stream 9 v; mset @list v"},
		{"log n", sampled, "It reads a sample of the elements.", "memory usage @hash; memory usage @list; memory usage @zset; memory usage @stream"},
		{"1", constant, "", "exists @set; touch @set; type @set; expire @set 9; pexpire @set 9; " +
			"expireat @set 1000000009; pexpireat @set 1000000009000; persist @set; ttl @set; pttl @set; expiretime @set; pexpiretime @set"},
		{"1", constant, "Across slots, a rename costs `n`.", "rename @zset @new; renamenx @list @new; move @set 1"},
		{"n", linear, "", "copy @list @new"},
		{"1", constant, "They read or write the whole string.", "get @string; mget @string @set; strlen @string; getrange @string 0 1; " +
			"substr @string 0 1; setnx @new v; msetnx @new v; getset @string v; getdel @string; getex @string ex 9; append @string v; " +
			"setrange @string 1 v; incr @string; decr @string; incrby @string 2; decrby @string 2; incrbyfloat @string 2; " +
			"getbit @string 1; setbit @string 1 1; bitcount @string; bitpos @string 1; bitop not @new @string; " +
			"bitfield @string set u8 0 1; bitfield_ro @string get u8 0"},
		{"0", constant, "", "ping; echo v; time; select 0"},
	}},
}
