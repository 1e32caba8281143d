package etcd

import (
	"fmt"
	"testing"

	"github.com/ringfort/ringfort/tests/harness"
)

func TestNodeJSClient(t *testing.T) {
	c := startCluster(t, "etcd-nodejs")
	client := newProcess(t, "node", "nodejs/client.ts", c.EtcdAddresses(""))
	input, err := client.StdinPipe()
	harness.Check(t, err)
	client.start().await("ready")
	c.KillEach(func(dead *harness.Node) {
		_, err := fmt.Fprintln(input, dead.Name)
		harness.Check(t, err)
		client.await("worked without " + dead.Name)
	})
	harness.Check(t, input.Close())
	client.await("finished")
}
