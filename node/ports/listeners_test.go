package ports

import (
	"io"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/test/bufconn"

	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/ports/resp"
)

func TestThePortsShareTheConnectionsThatFilesAllow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const others = 16
		raw := bufconn.Listen(256)
		p, err := Listen(ListenOptions{
			Config: &config.Config{RedisListen: "n1.test:6379"}, MaxClients: others, Listen: func(string) (net.Listener, error) { return raw, nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		go func() {
			for err := error(nil); err == nil; {
				_, err = p.listener(redisPort).Accept()
			}
		}()
		var last net.Conn
		for range others + 1 {
			if last, err = raw.Dial(); err != nil {
				t.Fatal(err)
			}
		}
		if text, _ := io.ReadAll(last); string(text) != resp.TooManyClients || p.Connections()[0].Open != int64(others) {
			t.Errorf("the last client received %q; connections: %+v", text, p.Connections())
		}
	})
}
