// Command record writes the directories testdata/*/migration with the programs of earlier releases.
// Run it in tests/gate/released, and name the recordings, such as marked.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/tests/harness"
	"github.com/ringfort/ringfort/tests/respclient"
)

var recordings = map[string]struct {
	level, release int // the cluster version, and the minor version of the programs
	record         func(*cluster)
}{
	"marked":      {3, 3, marked},
	"retries":     {3, 3, retries},
	"prepared":    {3, 3, func(c *cluster) { crash(c, "txn/prepared", "4") }},
	"committed":   {3, 3, func(c *cluster) { crash(c, "txn/committed", "4") }},
	"delegated":   {4, 4, func(c *cluster) { crash(c, "txn/delegated", "2") }},
	"decided":     {4, 4, func(c *cluster) { crash(c, "txn/decided", "2") }},
	"ranks":       {4, 4, ranks},
	"expirations": {5, 7, expirations},
	"unfinished":  {7, 7, unfinished},
}

func main() {
	for _, name := range os.Args[1:] {
		r := recordings[name]
		home := must(os.MkdirTemp("", "record"))
		c := &cluster{programs: must(harness.Releases[r.release-1].Programs()), home: home, dir: filepath.Join(home, "cluster")}
		func() {
			defer c.try("", "local", "kill", "--dir", c.dir, "--all")
			r.record(c)
		}()
		out := must(filepath.Abs(fmt.Sprintf("testdata/level%d/migration", r.level)))
		check(os.MkdirAll(out, 0o755))
		const archive = `cd "$0" && tar --owner 0 --group 0 --numeric-owner --exclude ballast -czf "$1" cluster.json n?/data`
		check(exec.Command("sh", "-c", archive, c.dir, filepath.Join(out, name+".tar.gz")).Run())
		check(os.RemoveAll(home))
	}
}

func marked(c *cluster) {
	c.up("--nodes", "1", "--shards", "2", "--secure")
	taken := database.Marker + "taken"
	for _, key := range []string{
		"plain", database.Marker, database.Marker + "{a}", database.Marker + "{b}", database.Marker + "\xff\x01",
		string(database.Number(1).Store([]byte("k"))), taken, string(database.Number(0).Store([]byte(taken))),
	} {
		c.kvctl("put", key, "value of "+key)
	}
	c.kvctl("put", database.Marker+"expiring", "value of "+database.Marker+"expiring", "--ttl", "24h")
}

func retries(c *cluster) {
	c.up("--nodes", "1", "--shards", "2", "--secure")
	c.kvctl("role", "set", "guest", "--read", "guest/", "--write", "guest/")
	c.kvctl("user", "set", "guest", "--roles", "guest")
	security := must(certs.Load(filepath.Join(c.dir, "cluster.certs", "root"), certs.User)).Client("localhost")
	conn := must(grpc.NewClient(c.address("address"), grpc.WithTransportCredentials(credentials.NewTLS(security))))
	defer conn.Close()
	for i, keys := range [][]string{{"{a}"}, {"{a}", "{b}"}} {
		txn := &kvv1.Txn{CrossSlot: true}
		for _, key := range keys {
			txn.Then = append(txn.Then, &kvv1.Leaf{Kind: kvv1.OperationKind_OPERATION_KIND_ADD, Key: []byte(key), Delta: 1})
		}
		id := &kvv1.RequestId{
			ClientId: []byte("a billing client"), Number: uint64(i + 1), LowestOpen: 1, NotAfterUs: uint64(time.Now().Add(5 * time.Minute).UnixMicro()),
		}
		must(kvv1.NewKVClient(conn).Txn(context.Background(), &kvv1.TxnRequest{Txn: txn, RequestId: id}))
	}
	request := must(http.NewRequest("POST", "https://"+c.address("http_address")+"/v1/counters/orders", nil))
	request.Header.Set("Idempotency-Key", "order-1")
	send(&http.Client{Transport: &http.Transport{TLSClientConfig: security}}, request)
}

func crash(c *cluster, at, shards string) {
	c.up("--nodes", "1", "--shards", shards, "--", "--fault-injection")
	keys := []string{"{a}", "{b}", "{c}", "{d}"}
	if at == "txn/committed" {
		keys = append(keys, database.Marker+"{a}")
	}
	txn := "then:\n"
	for _, key := range keys {
		if !database.Marked(key) {
			c.kvctl("put", key, "old")
		}
		txn += " put " + key + " new\n"
	}
	request := must(http.NewRequest("PUT", "http://"+c.address("admin_address")+"/faults", strings.NewReader(`{"crash_at":"`+at+`"}`)))
	request.Header.Set("Content-Type", "application/json")
	send(http.DefaultClient, request)
	out, err := c.try(txn, "txn", "--cross-slot", "--timeout", "5s")
	if _, alive := c.try("", "get", "other", "--timeout", "2s"); err == nil || alive.(*exec.ExitError).ExitCode() == 1 {
		log.Panicf("the node did not crash: %s", out)
	}
	log.Printf("%s: %s", at, out)
}

func ranks(c *cluster) {
	c.up("--nodes", "1", "--shards", "1")
	board := []string{"ZADD", "board"}
	var commands [][]string
	for i := range 6000 {
		board = append(board, fmt.Sprint(i), fmt.Sprint(i))
		commands = append(commands, []string{"XADD", "stream", fmt.Sprint(i+1, "-0"), "f", "v"})
	}
	c.redis(append(commands, board))
	c.kvctl("local", "down", "--dir", c.dir)
}

// expirations continues a cluster of 0.5.0. Its upgrade stays unfinished, so the node writes as that release did.
func expirations(c *cluster) {
	const unpack = `mkdir "$0" && tar -xzf testdata/level5/one.tar.gz -C "$0" && sed -i 's/127.0.0.1:7/127.0.0.1:22/' "$0/cluster.json"`
	check(exec.Command("sh", "-c", unpack, c.dir).Run())
	c.up()
	for round := range 10 {
		var commands [][]string
		for i := range 100 {
			commands = append(commands, []string{"SET", fmt.Sprint("session/", i), "v", "EX", fmt.Sprint(30*86400 + round)})
		}
		c.redis(commands)
	}
	c.kvctl("local", "down", "--dir", c.dir)
}

func unfinished(c *cluster) {
	c.up("--nodes", "3", "--shards", "2")
	c.kvctl("put", "{a}", "before")
	c.programs = must(harness.Releases[7].Programs())
	c.kvctl("local", "restart", "--dir", c.dir, "n1", "n2")
	c.kvctl("put", "{b}", "during", "--timeout", "1m")
	log.Print(c.kvctl("cluster", "upgrade"))
}

type cluster struct{ programs, home, dir string }

func (c *cluster) try(input string, args ...string) (string, error) {
	cmd := exec.Command(filepath.Join(c.programs, "kvctl"), args...)
	cmd.Env = []string{"HOME=" + c.home}
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c *cluster) kvctl(args ...string) string {
	out, err := c.try("", args...)
	if err != nil {
		log.Panicf("kvctl %q: %v: %s", args, err, out)
	}
	return out
}

func (c *cluster) up(args ...string) {
	c.kvctl(append([]string{"local", "up", "--dir", c.dir, "--first-port", "22401"}, args...)...)
}

func (c *cluster) address(field string) string {
	var state struct{ Nodes []map[string]any }
	check(json.Unmarshal(must(os.ReadFile(filepath.Join(c.dir, "cluster.json"))), &state))
	if field == "address" {
		field = "listen"
	}
	return state.Nodes[0][field].(string)
}

func (c *cluster) redis(commands [][]string) {
	conn := respclient.NewConn(must(net.Dial("tcp", c.address("redis_address"))))
	defer conn.Close()
	for _, reply := range must(conn.Pipeline(context.Background(), commands...)) {
		if reply.Code() != "" {
			log.Panic(reply)
		}
	}
}

func send(client *http.Client, request *http.Request) {
	response := must(client.Do(request))
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		log.Panicf("%s: %s", request.URL, response.Status)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}
