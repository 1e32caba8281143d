package redisports

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

// wantCode runs each command, and checks only whether it fails with this code. "" means success.
func (s *session) wantCode(code string, lines ...string) {
	s.t.Helper()
	for _, line := range lines {
		if reply := s.do(line); reply.Code() != code {
			s.t.Errorf("%.150s: got %.200s, want the code %q", line, reply, code)
		}
	}
}

// withFillableDisks has two shards on different leaders, and passes a function that leaves so many bytes free.
func withFillableDisks(t *testing.T, test func(t *testing.T, c *cluster, fill func(free int64))) {
	var disks [3]*quotafs.FS
	options := nodetest.Options{Shards: 2, WrapDisk: func(i int, disk vfs.FS) vfs.FS {
		var err error
		if disks[i], err = quotafs.New(disk, "/data", 300<<20); err != nil {
			t.Error(err)
		}
		return disks[i]
	}}
	withCluster(t, options, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		c.lead(high, 1)
		test(t, c, func(free int64) {
			for _, disk := range disks {
				disk.FillUp(free)
			}
			time.Sleep(2 * time.Second)
		})
	})
}

func TestAD8_AWorkerSavesItsJobOnALowDisk(t *testing.T) {
	withFillableDisks(t, func(t *testing.T, c *cluster, fill func(int64)) {
		pops, jobs := c.connect(plainPort, 2), formatted(`{"body":"`+strings.Repeat("j", 20_000)+`","delivery_tag":"%d"}`, 6)
		pops.addAll("LPUSH jobs", jobs)
		pops.wantCode("", "ZADD "+low+"due 1 first 2 second")
		fill(lowDisk)

		pushes := c.connect(plainPort, 0)
		pops.wantCode("", "ZREM "+low+"due absent", evalOf("redis.call('ZREM',KEYS[1],'absent')", "1 "+low+"due"),
			evalOf("redis.call('ZREM',KEYS[1],redis.call('ZRANGE',KEYS[1],1,1)[1])", "1 "+low+"due"))
		pushes.wantCode("OOM", "LPUSH "+high+"ready absent")
		pushes.wantCode("", "LPUSH "+high+"ready second")
		pushes.wantCode("OOM", "LPUSH "+high+"ready second")

		for i, tags := range [][2]string{{low, low}, {low, lower}, {low, high}, {high, low}, {low, high}} {
			saves := c.connect(plainPort, i%3)
			save := func(code, job string) {
				t.Helper()
				reply := saves.pipeline("MULTI", "ZADD "+tags[0]+"index 1 tag", "HSET "+tags[1]+"saved tag ["+job+",queue]", "EXEC")[3]
				if reply.Code() != code {
					t.Errorf("job %d: got %.200s, want the code %q", i, reply, code)
				}
			}
			save("OOM", jobs[i])
			pops.wantElement(jobs[i], "BRPOP jobs 1")
			if i == len(jobs)-2 {
				fill(criticalDisk)
			}
			save("OOM", jobs[i+1])
			save("OOM", jobs[i]+jobs[i])
			saves.wantCode("OOM", "LPUSH jobs "+jobs[i+1])
			save("", jobs[i])
			save("OOM", jobs[i])
			saves.wantElement("["+jobs[i]+",queue]", "HGET "+tags[1]+"saved tag")
			saves.wantCode("", "DEL "+tags[1]+"saved")
		}
	})
}

func TestAD8_WorkersLoseNoJobOnACriticalDisk(t *testing.T) {
	withFillableDisks(t, func(t *testing.T, c *cluster, fill func(int64)) {
		const workers, jobsEach = 4, 10
		s := c.connect(plainPort, 2)
		s.addAll("LPUSH jobs", formatted(`{"body":"`+strings.Repeat("j", 20_000)+`","delivery_tag":"%d"}`, workers*jobsEach))
		fill(criticalDisk)
		var running sync.WaitGroup
		for i, tags := range [workers][2]string{{low, low}, {low, high}, {high, low}, {high, high}} {
			worker := c.connect(plainPort, i%3)
			running.Go(func() {
				for saved, began := 0, time.Now(); saved < jobsEach && time.Since(began) < 10*time.Minute; {
					replies, err := worker.try("RPOP jobs")
					if err == nil && replies[0].Kind == respclient.Error {
						time.Sleep(time.Second)
						continue
					}
					if err == nil {
						job, _ := strconv.Unquote(replies[0].String())
						tag := fmt.Sprint(i, "-", saved)
						replies, err = worker.try("MULTI", "ZADD "+tags[0]+"index 1 "+tag, "HSET "+tags[1]+"saved "+tag+" ["+job+",queue]", "EXEC")
					}
					if err != nil || len(replies[3].Items) != 2 {
						t.Errorf("worker %d has lost a job: %.300v, %v", i, replies, err)
						return
					}
					saved++
				}
			})
		}
		running.Wait()
		if saved := s.do("HLEN "+low+"saved").Int + s.do("HLEN "+high+"saved").Int; saved != workers*jobsEach {
			t.Errorf("%d jobs are saved", saved)
		}
		s.wantCode("OOM", "LPUSH jobs new")
	})
}

func TestAD2_LowDisksAdmitWorkersAndRefuseProducers(t *testing.T) {
	withFillableDisks(t, func(t *testing.T, c *cluster, fill func(int64)) {
		s, job := c.connect(plainPort, 2), strings.Repeat("j", 20_000)
		for _, tag := range []string{low, high} {
			s.wantCode("", "RPUSH "+tag+"jobs"+strings.Repeat(" "+job, 20), "SET "+tag+"lock token")
		}
		fill(lowDisk)
		for _, tags := range [][2]string{{low, low}, {low, lower}, {low, high}, {high, low}} {
			jobs, active := tags[0]+"jobs", tags[1]+"active"
			keys := "2 " + jobs + " " + active
			s.wantCode("OOM",
				"RPUSH "+jobs+" job",
				evalOf("redis.call('ZREM',KEYS[2],'absent') redis.call('RPUSH',KEYS[1],'job')", keys),
				evalOf("local job=redis.call('LPOP',KEYS[1]) redis.call('RPUSH',KEYS[2],job,job)", keys),
			)
			s.wantCode("",
				"LMOVE "+jobs+" "+active+" LEFT RIGHT", "EXPIRE "+active+" 100", "LREM "+active+" 1 "+job,
				"BLMOVE "+jobs+" "+active+" LEFT RIGHT 1", "LMPOP "+keys+" LEFT",
				"MULTI", "LREM "+active+" 1 "+job, "LPOP "+jobs, "EXEC",
				evalOf("redis.call('HSET',KEYS[2],'job',redis.call('LPOP',KEYS[1]),'started','now')", keys),
				evalOf("redis.call('DEL',KEYS[2])", keys),
				evalOf("if redis.call('GET',KEYS[1])=='token' then redis.call('SET',KEYS[1],'token','EX',100) end", "1 "+tags[0]+"lock"),
			)
		}
		if left := s.do("LLEN "+low+"jobs").Int + s.do("LLEN "+high+"jobs").Int; left != 20 {
			t.Errorf("%d jobs are left, want 20", left)
		}
	})
}

// Across slots, a rename is a copy and a delete, and only a lower bound of what it deletes counts.
func TestAD2_LowDisksAdmitRenamesThatCopyLittle(t *testing.T) {
	withFillableDisks(t, func(t *testing.T, c *cluster, fill func(int64)) {
		s := c.connect(plainPort, 2)
		s.wantCode("", "HSET "+low+"small f v", "HSET "+low+"page f "+strings.Repeat("v", 200_000))
		for _, e := range formatted("%020d", 200) {
			s.wantCode("", "RPUSH "+low+"list "+e, "SADD "+low+"set "+e, "HSET "+low+"hash "+e+" v", "ZADD "+low+"zset 1 "+e, "XADD "+low+"stream * f "+e)
		}
		s.addAll("SADD "+low+"many", formatted("%020d", 2000))
		s.addAll("SADD "+low+"large", formatted("%020000d", 20))
		fill(lowDisk)
		for _, key := range []string{"small", "page", "list", "set", "hash", "zset", "stream"} {
			s.wantCode("", "RENAME "+low+key+" "+lower+key, "RENAME "+lower+key+" "+high+key)
		}
		for _, key := range []string{"many", "large"} {
			s.wantCode("OOM", "RENAME "+low+key+" "+lower+key, "RENAME "+low+key+" "+high+key)
			s.wantCode("", "RENAME "+low+key+" "+low+"renamed"+key)
		}
	})
}

func TestElementsAboveALoweredLimitCanBeMoved(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 2}, func(t *testing.T, c *cluster) {
		s, job := c.connect(plainPort, 0), strings.Repeat("j", 100_000)
		s.wantCode("", "RPUSH "+low+"jobs "+job, "SADD "+low+"set "+job)
		_, err := c.SetSetting(t.Context(), "max-value-bytes", "64KiB")
		c.must(err)
		c.eventually("the limit applies", func() bool { return s.do("RPUSH other "+job).Kind == respclient.Error })
		s.wantCode("TOOLARGE", evalOf("redis.call('RPUSH',KEYS[1],redis.call('LPOP',KEYS[1])..'new')", "1 "+low+"jobs"))
		s.wantCode("", "LMOVE "+low+"jobs "+high+"active LEFT RIGHT", "SMOVE "+low+"set "+high+"set "+job)
		if moved := s.do("LLEN "+high+"active").Int + s.do("SCARD "+high+"set").Int; moved != 2 {
			t.Errorf("%d elements were moved, want 2", moved)
		}
	})
}

func TestAD8_AWorkerSavesItsJobUnderAnExceededQuota(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 2}, func(t *testing.T, c *cluster) {
		removes, saves := c.connect(plainPort, 0), c.connect(plainPort, 1)
		removes.wantCode("", "ZADD "+low+"due 1 early 2 late", "SET ballast "+strings.Repeat("b", 2000), "ZREM "+low+"due early")
		c.must(c.SetQuota(t.Context(), 0, "", 1024))
		time.Sleep(10 * time.Second)
		removes.wantCode("", "ZREM "+low+"due late")
		saves.wantCode("OOM", "LPUSH "+high+"ready new")
		saves.wantCode("", "LPUSH "+high+"ready early", "LPUSH "+high+"ready late")
		saves.wantCode("OOM", "LPUSH "+high+"ready late")
	})
}
