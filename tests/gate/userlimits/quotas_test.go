package userlimits

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/collectionclient"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/respclient"
)

// quotaDelay is the time within which the manual says that every node acts on a change.
const quotaDelay = 10 * time.Second

const namesTheQuota = `for the prefix "a/"`

// exceed puts a/ above a quota of 1 KiB.
func (c *cluster) exceed(kv *client.Client) {
	c.t.Helper()
	_, err := kv.Put(c.t.Context(), "a/ballast", make([]byte, 2000))
	c.must(err)
	c.must(c.SetQuota(c.t.Context(), 0, "a/", 1024))
	time.Sleep(quotaDelay)
}

func (c *cluster) wantQuotaError(what string, err error) {
	c.t.Helper()
	if err == nil || !strings.Contains(strings.ReplaceAll(err.Error(), `\"`, `"`), namesTheQuota) {
		c.t.Errorf("%s: got %v, want an error that names the quota", what, err)
	}
}

// redisReplies returns a function that pipelines commands, and returns their replies.
func (c *cluster) redisReplies() func(commands ...string) []respclient.Reply {
	raw, err := c.Dial(c.t.Context(), redisAddress)
	c.must(err)
	c.t.Cleanup(func() { _ = raw.Close() })
	conn := respclient.NewConn(tls.Client(raw, c.TLS(nodetest.Root, 0))) // app has only database 0
	return func(commands ...string) []respclient.Reply {
		var all [][]string
		for _, command := range commands {
			all = append(all, strings.Fields(command))
		}
		replies, err := conn.Pipeline(c.t.Context(), all...)
		c.must(err)
		return replies
	}
}

// sizes returns what a scan with elements adds up to, by entry of a listing, and how many items it took.
func (c *cluster) sizes(kv *client.Client, prefix, separator string, onNodes bool) (bytes map[string]uint64, items int) {
	c.t.Helper()
	bytes = make(map[string]uint64)
	options := []client.ScanOption{collectionclient.WithElements()}
	if onNodes {
		options = append(options, collectionclient.WithSums(prefix, separator, func(name string, _, n uint64) { bytes[name] += n }))
	}
	last := ""
	for item, err := range kv.Scan(c.t.Context(), client.Prefix(prefix), options...) {
		c.must(err)
		items++
		name := ""
		if separator != "" {
			_, below, _ := strings.Cut(item.Key[len(prefix):], separator)
			name = strings.TrimSuffix(item.Key, below)
		}
		if item.Key != last {
			bytes[name] += uint64(len(item.Key))
		}
		last = item.Key
		if item.Collection == nil {
			bytes[name] += uint64(len(item.Value))
			continue
		}
		page, err := collection.DecodePatch(item.Value)
		c.must(err)
		for _, e := range page.Elements {
			bytes[name] += uint64(len(e.Name) + len(e.Value))
		}
	}
	return bytes, items
}

func TestQU1_EveryPortRefusesAndNamesTheQuota(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		kv := c.client("app")
		for _, shard := range []shardmap.ShardID{2, 3} { // the cluster port of n1 would redirect
			c.LeadBy(t, shard, c.Servers[0])
		}
		c.exceed(kv)
		for name, connect := range ports {
			do := connect(c)
			c.wantQuotaError(name, do("a/k", "v"))
			c.must(errors.Join(do("a/ballast", ""), do("b/k", "v")))
		}
		if err := c.httpSession()("a/k", "v"); !strings.Contains(err.Error(), `"status":507,"code":"quota-exceeded","outcome":"not-applied"`) {
			t.Errorf("HTTP: %v", err)
		}
		_, err := kv.Put(t.Context(), "a/k", nil)
		if e, _ := errors.AsType[*client.Error](err); e == nil || e.Kind != client.ErrQuotaExceeded || !errors.Is(err, client.ErrNoSpace) || e.InDoubt || e.Attempts > 2 {
			t.Errorf("the Go client: %#v", err)
		}

		for _, shard := range []shardmap.ShardID{2, 3} {
			c.LeadBy(t, shard, c.Servers[1])
		}
		for _, name := range []string{"unary", "http", "redis"} {
			c.wantQuotaError("forwarded by "+name, ports[name](c)("a/k", "v"))
		}
		status, err := adminv1.NewAdminClient(c.ConnAs("ops", 0)).ClusterStatus(t.Context(), &adminv1.ClusterStatusRequest{})
		c.must(err)
		report := health.Diagnose(status, time.Now())
		if !report.Healthy || len(report.Warnings) != 1 || report.Warnings[0].Code != health.QuotaExceeded {
			t.Errorf("the status has %v and %v", report.Problems, report.Warnings)
		}

		c.must(c.SetQuota(t.Context(), 0, "a/", 1<<20))
		time.Sleep(100 * time.Millisecond)
		_, err = kv.Put(t.Context(), "a/k", nil)
		c.must(err)
	})
}

func TestQU2_AnExceededQuotaAdmitsWhatDoesNotGrowIt(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 4}, func(t *testing.T, c *cluster) {
		kv, redis, large := c.client("app"), c.redisReplies(), strings.Repeat("x", 5000)
		redis("RPUSH a/jobs 1 2 3 4 5 6", "RPUSH b/jobs 1 2 3", "SET a/s abc", "SET b/s abc", "HSET a/{t}h f v", "HSET b/{t}h f v", "RPUSH a/tasks "+large)
		redis("HSET a/small f v", "HSET a/page f "+large, "RPUSH a/{l}long"+strings.Repeat(" element", 2000))
		redis("ZADD a/beats 1 worker", "RPUSH a/list long")
		c.exceed(kv)
		for _, refused := range []string{
			"SET a/s abd", "INCR a/n", "APPEND a/s more", "HSET a/{t}h g v", "RPUSH a/jobs 7", "XADD a/stream * f v", "MSET b/k v a/k v",
			"LMOVE b/jobs a/jobs LEFT LEFT", "RENAME b/s a/s2", "RENAME b/{t}h a/{t}h2", "EVAL return(redis.call('set',KEYS[1],'v')) 1 a/k",
			"MULTI;SET b/k v;SET a/k v;EXEC", "MULTI;DEL a/s;SET a/k " + large + ";EXEC", "MULTI;DEL a/{t}h;SET a/{t}k " + large + ";EXEC",
			"HSET a/{t}h f longer", "ZADD a/beats 1 other", "LSET a/list 0 longer",
			"RENAME a/{l}long a/long", // a copy, for which only the first page of the deleted list makes room
		} {
			replies := redis(strings.Split(refused, ";")...)
			last := replies[len(replies)-1]
			if last.Code() != "OOM" || !strings.Contains(last.Text, namesTheQuota) {
				t.Errorf("%.40s: %v", refused, last)
			}
		}
		if r := redis("EXISTS b/k a/k a/s2 a/{t}k a/{t}h2", "EXISTS a/s a/{t}h b/s b/{t}h"); r[0].Int != 0 || r[1].Int != 4 {
			t.Errorf("refused commands have had an effect: %v", r)
		}
		for _, admitted := range []string{
			"HSET a/{t}h f w", "ZADD a/beats XX 1700000000.5 worker", "ZINCRBY a/beats 1 worker", "LSET a/list 0 s",
			"MULTI;HSET a/{t}h f x;ZADD a/beats 2 worker;EXEC",
			"GET a/s", "EXPIRE a/s 1000", "SET a/s xy XX", "LPOP a/jobs", "LMOVE a/jobs a/active LEFT LEFT", "LMOVE a/jobs b/jobs LEFT LEFT",
			"RENAME a/s a/s3", "MULTI;DEL a/s3;SET a/done v;EXEC", "HDEL a/{t}h f", "DEL a/active", "SELECT 3;SET a/k v;SELECT 0",
			"RENAME a/small a/small2", "RENAME a/page a/page2", "RENAME a/{l}long a/{l}long2",
		} {
			for _, reply := range redis(strings.Split(admitted, ";")...) {
				if reply.Code() != "" {
					t.Errorf("%s: %v", admitted, reply)
				}
			}
		}

		redis("BRPOP a/tasks 1") // as Celery does, which would lose the task if it could not save it (AD8)
		if r := redis("MULTI", "ZADD a/index 1 id", "HSET a/unacked id "+large, "EXEC"); r[3].Code() != "" {
			t.Errorf("saving a popped task: %v", r[3])
		}
		if next := redis("BRPOP a/tasks 1")[0]; next.Code() != "" {
			t.Errorf("the next pop: %v", next)
		}

		// The commands of a pipeline commit together where they can.
		var pipeline []string
		for i := range 200 {
			pipeline = append(pipeline, fmt.Sprintf("APPEND %c/{t}p%d v", "ab"[i%2], i%10), fmt.Sprintf("SET %c/p%d v", "ab"[i%2], i))
		}
		for i, reply := range redis(pipeline...) {
			if (reply.Code() == "OOM") != strings.Contains(pipeline[i], " a/") || reply.Code() != "" && reply.Code() != "OOM" {
				t.Fatalf("%s: %v", pipeline[i], reply)
			}
		}

		_, err := kv.Put(t.Context(), "a/done", []byte("longer"), client.IfPresent())
		c.wantQuotaError("a longer value", err)
		_, err = kv.Register(t.Context(), "a/member", nil, time.Minute)
		c.wantQuotaError("an ephemeral key", err)
	})
}

func TestQU1_AWriterIsStoppedAndResumesWhileItsNeighborContinues(t *testing.T) {
	const limit = 200_000
	value := make([]byte, 1000)
	for name, write := range map[string]func(*cluster, *client.Client, int) error{
		"untagged": func(c *cluster, kv *client.Client, i int) error {
			_, err := kv.Put(c.t.Context(), fmt.Sprint("a/", i), value)
			return err
		},
		"tagged": func(c *cluster, kv *client.Client, i int) error {
			_, err := kv.Put(c.t.Context(), fmt.Sprint("a/{tag}", i), value)
			return err
		},
		"one list": func(c *cluster, kv *client.Client, _ int) error {
			cmd := collection.NewCommand("rpush", value)
			_, err := collectionclient.Run(c.t.Context(), kv, "a/list", cmd)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
				kv := c.client("app")
				c.must(errors.Join(c.SetQuota(t.Context(), 0, "a/", limit), c.SetQuota(t.Context(), 0, "b/", limit)))
				written := 0
				// await writes until the writer is refused, or is no longer, and returns how long that took.
				await := func(refusal bool) time.Duration {
					for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(50 * time.Millisecond) {
						_, err := kv.Put(t.Context(), "b/neighbor", value)
						c.must(err)
						if err = write(c, kv, written); err == nil {
							written++
						} else if !errors.Is(err, client.ErrQuotaExceeded) {
							t.Fatal(err)
						}
						if (err != nil) == refusal {
							return time.Since(began)
						}
						if refusal && written*len(value) <= limit {
							began = time.Now()
						}
					}
					return time.Minute
				}
				stopped := await(true)
				time.Sleep(quotaDelay)
				truth, _ := c.sizes(kv, "a/", "", true)
				for _, s := range c.Servers {
					quotas, err := s.Quotas(t.Context())
					if err != nil || quotas[0].UsedBytes != truth[""] || truth[""] <= limit || !quotas[0].Exceeded || quotas[0].Incomplete || quotas[1].Exceeded {
						t.Errorf("%s reports %v for %d bytes: %v", s.Name, quotas, truth[""], err)
					}
				}
				_, err := kv.DeleteRange(t.Context(), client.Prefix("a/"), nil)
				c.must(err)
				resumed := await(false)
				t.Logf("refused %v after passing the quota, and admitted %v after the delete", stopped, resumed)
				if stopped > quotaDelay || resumed > quotaDelay {
					t.Error("that is too late")
				}
			})
		})
	}
}

func TestCollectionsAndDatabasesAreMeasuredLikeCountBytes(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c *cluster) {
		kv, redis := c.client("app"), c.redisReplies()
		fill := func(prefix string, n int) {
			commands := []string{"SET " + prefix + "plain v", "HSET " + prefix + "small f v", "SET " + prefix + "brief v PX 3000"}
			for i := range n / 50 {
				var members, pairs, scored string
				for j := 50 * i; j < 50*(i+1); j++ {
					member := fmt.Sprint(j, strings.Repeat("x", j%50))
					members += " " + member
					pairs += fmt.Sprint(" f", j, " ", member)
					scored += fmt.Sprint(" ", j, " ", member)
				}
				commands = append(commands, "RPUSH "+prefix+"list"+members, "SADD "+prefix+"set"+members, "HSET "+prefix+"hash"+pairs,
					"ZADD "+prefix+"{z}set"+scored, "XADD "+prefix+"stream *"+pairs)
			}
			commands = append(commands, "LTRIM "+prefix+"list 20 -1", "RENAME "+prefix+"{z}set "+prefix+"{z}renamed")
			for i, reply := range redis(commands...) {
				if reply.Code() != "" {
					t.Fatalf("%.40s: %v", commands[i], reply)
				}
			}
		}
		fill("before/", 200)
		for _, prefix := range []string{"before/", "few/", "many/"} {
			c.must(c.SetQuota(t.Context(), 0, prefix, 1<<30))
		}
		c.must(c.SetQuota(t.Context(), 3, "", 5))
		time.Sleep(quotaDelay)
		fill("few/", 200)
		fill("many/", 3000)
		redis("SELECT 3", "SET few/k 1234", "SELECT 0")
		time.Sleep(2 * quotaDelay)
		quotas, err := c.Servers[0].Quotas(t.Context())
		c.must(err)
		for i, tolerance := range []float64{0, 0, 0.05} {
			truth, _ := c.sizes(kv, string(quotas[i].Quota.Prefix), "", false)
			if math.Abs(float64(quotas[i].UsedBytes)-float64(truth[""])) > tolerance*float64(truth[""]) {
				t.Errorf("got %v, want %d bytes", quotas[i], truth[""])
			}
		}
		if r := redis("SELECT 3", "SET other v", "SELECT 0"); quotas[3].UsedBytes != 9 || !strings.Contains(r[1].Text, "for database 3") {
			t.Errorf("database 3: %v, %v", quotas[3], r)
		}

		var pairs []client.KV
		for i := range 1500 {
			pairs = append(pairs, client.KV{Key: fmt.Sprint("key", i), Value: make([]byte, i)})
		}
		_, err = kv.PutMany(t.Context(), pairs)
		c.must(err)
		for _, separator := range []string{"", "/"} {
			want, _ := c.sizes(kv, "", separator, false)
			if got, items := c.sizes(kv, "", separator, true); items > 0 || !maps.Equal(got, want) {
				t.Errorf("with the separator %q, the nodes send %d items and %d sums, which differ from the %d of the items", separator, items, len(got), len(want))
			}
		}
	})
}

func TestQU4_CollectionsAreMeasuredWhileScansHoldAllViews(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, Shards: 1}, func(t *testing.T, c *cluster) {
		c.must(c.SetQuota(t.Context(), 0, "a/", 1024))
		time.Sleep(quotaDelay)
		shard, _ := c.Servers[0].Node().Store().Group(2)
		for {
			view, err := shard.View(t.Context(), replica.ReadSpec{Level: replica.Any})
			if errors.Is(err, kverr.Overloaded) {
				break
			}
			c.must(err)
			defer view.Close()
		}
		redis := c.redisReplies()
		redis("RPUSH a/list " + strings.Repeat("x", 2000))
		time.Sleep(quotaDelay)
		if reply := redis("RPUSH a/list x")[0]; reply.Code() != "OOM" {
			t.Errorf("a push above the quota: %v", reply)
		}
	})
}

func TestQU7_QuotasWorkWithoutTheSystemShardAndTheCollector(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 5, Shards: 1}, func(t *testing.T, c *cluster) {
		kv := c.client("app")
		first := c.Servers[0].Node().Map().Nodes()[0].ID
		var collector *nodetest.Server
		var others []*nodetest.Server
		for _, s := range c.Servers {
			if s.Node().Self().ID == first {
				collector = s
			} else {
				others = append(others, s)
			}
		}
		c.PlaceOn(t, shardmap.SystemShard, collector, others[0], others[1])
		c.PlaceOn(t, 2, others[1:]...)
		c.exceed(kv)
		nodetest.LoseNodes(collector, others[0])
		for range 60 {
			time.Sleep(time.Second)
			_, err := kv.Put(t.Context(), "a/k", nil)
			c.wantQuotaError("without the collector", err)
		}
		_, err := kv.Delete(t.Context(), "a/ballast")
		c.must(err)
		time.Sleep(quotaDelay)
		_, err = kv.Put(t.Context(), "a/k", nil)
		c.must(err)
	})
}

func TestOnlyWhoMayGrantSeesAndChangesQuotas(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.must(c.SetQuota(t.Context(), 0, "secret/", 1))
		ctx, service := t.Context(), adminv1.NewQuotasClient(c.ConnAs("ops", 0))
		_, listing := service.ListQuotas(ctx, &adminv1.ListQuotasRequest{})
		_, setting := service.SetQuota(ctx, &adminv1.SetQuotaRequest{Quota: &adminv1.Quota{LimitBytes: 1}})
		_, removing := service.RemoveQuota(ctx, &adminv1.RemoveQuotaRequest{Prefix: []byte("secret/")})
		for _, err := range []error{listing, setting, removing} {
			if !errors.Is(wire.ErrorFromStatus(err, wire.MaybeSent), kverr.Denied) {
				t.Errorf("an operator got %v", err)
			}
		}
		_, err := adminv1.NewSettingsClient(c.ConnAs("ops", 0)).SetSetting(ctx, &adminv1.SetSettingRequest{Name: prefixquota.Setting, Remove: true})
		if !errors.Is(wire.ErrorFromStatus(err, wire.MaybeSent), kverr.Invalid) {
			t.Errorf("resetting the quotas as a setting: %v", err)
		}
		stream, err := kvv1.NewKVClient(c.ConnAs("app", 0)).Stream(ctx)
		c.must(err)
		c.must(stream.Send(&kvv1.ClientFrame{Hello: &kvv1.ClientHello{Format: 1}}))
		frame, err := stream.Recv()
		if err != nil || frame.Map == nil || len(frame.Map.Settings) > 0 {
			t.Errorf("a client receives %v: %v", frame.GetMap(), err)
		}
	})
}

// addOnce increments a counter over HTTP, and returns the response.
func (c *cluster) addOnce(idempotencyKey string) string {
	conn := c.dial(httpAddress)
	req, err := http.NewRequest(http.MethodPost, "https://"+httpAddress+"/v1/counters/a/n?by=1", nil)
	c.must(err)
	req.Header.Set("Idempotency-Key", idempotencyKey)
	c.must(req.Write(conn))
	resp, err := http.ReadResponse(bufio.NewReader(conn), req)
	c.must(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	c.must(err)
	return string(body)
}

func TestAD9_ARetryGetsItsFirstResultUnderAnExceededQuota(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		kv := c.client("app")
		id := client.WithRequestID(kv.NewRequestID())
		_, err := kv.Add(t.Context(), "a/m", 7, id)
		c.must(err)
		first := c.addOnce("first")
		c.exceed(kv)
		if r, err := kv.Add(t.Context(), "a/m", 7, id); err != nil || r.Value != 7 || !r.Repeated {
			t.Errorf("the Go client: got %+v and %v", r, err)
		}
		if again := c.addOnce("first"); again != first {
			t.Errorf("HTTP: got %s, and before %s", again, first)
		}
		if other := c.addOnce("second"); !strings.Contains(other, `"code":"quota-exceeded","outcome":"not-applied"`) {
			t.Errorf("a new write: %s", other)
		}

		c.Access.Roles[0].Rules[0].Write = false
		c.StoreAccess()
		time.Sleep(time.Second)
		if _, err := kv.Add(t.Context(), "a/m", 7, id); !errors.Is(err, client.ErrDenied) || !errors.Is(err, client.ErrInDoubt) {
			t.Errorf("the Go client without the permission: %v", err)
		}
		if denied := c.addOnce("first"); !strings.Contains(denied, `"code":"denied","outcome":"unknown"`) {
			t.Errorf("HTTP without the permission: %s", denied)
		}
	})
}

func TestARegistrationKeepsItsSizeUnderAnExceededQuota(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		kv := c.client("app")
		r, err := kv.Register(t.Context(), "a/member", []byte("idle"), time.Minute)
		c.must(err)
		c.exceed(kv)
		c.must(r.Set(t.Context(), []byte("busy")))
		c.wantQuotaError("a longer value", r.Set(t.Context(), []byte("very busy")))
	})
}
