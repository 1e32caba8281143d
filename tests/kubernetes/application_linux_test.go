package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/harness"
)

const service = "ringfort." + namespace + ".svc"

// application writes new keys, and remembers those that were acknowledged.
type application struct {
	c            *cluster
	acknowledged []string
}

func (a *application) connect() *client.Client {
	t := a.c.t
	creds, err := client.LoadCertificates(filepath.Join(a.c.dir, "certs/root"))
	harness.Check(t, err)
	kv, err := client.Open(t.Context(), service+":7401", client.WithTransportCredentials(creds), client.WithDialer(dial))
	harness.Check(t, err)
	return kv
}

// writeDuring writes while do runs. No write may fail within the client's default timeout, and none
// may be missing afterwards.
func (a *application) writeDuring(do func()) {
	t, kv := a.c.t, a.connect()
	defer kv.Close()
	var writer sync.WaitGroup
	defer writer.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	writer.Go(func() {
		for harness.Pause(ctx, 20*time.Millisecond) {
			key := fmt.Sprint("key-", len(a.acknowledged))
			if _, err := kv.Put(t.Context(), key, []byte(key)); err != nil {
				t.Errorf("a write has failed: %v", err)
				return
			}
			a.acknowledged = append(a.acknowledged, key)
		}
	})
	do()
	stop()
	writer.Wait()
	a.verify()
}

func (a *application) verify() {
	t, kv := a.c.t, a.connect()
	defer kv.Close()
	stored := map[string]string{}
	for item, err := range kv.Scan(t.Context(), client.Prefix("key-")) {
		harness.Check(t, err)
		stored[item.Key] = string(item.Value)
	}
	for _, key := range a.acknowledged {
		if stored[key] != key {
			t.Fatalf("the acknowledged write of %s is lost", key)
		}
	}
	t.Logf("all %d acknowledged writes are present", len(a.acknowledged))
}

// exchange sends a request over mutual TLS, and looks for a text in all that the node sends back.
func (a *application) exchange(host, port, request, want string) {
	t, dir := a.c.t, filepath.Join(a.c.dir, "certs/root")
	t.Helper()
	certificate, err := tls.LoadX509KeyPair(dir+"/user.crt", dir+"/user.key")
	harness.Check(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(readFile(t, dir+"/ca.crt")))
	raw, err := dial(t.Context(), host+":"+port)
	harness.Check(t, err)
	conn := tls.Client(raw, &tls.Config{ServerName: host, RootCAs: roots, Certificates: []tls.Certificate{certificate}})
	defer conn.Close()
	harness.Check(t, conn.SetDeadline(time.Now().Add(timeout)))
	_, err = io.WriteString(conn, request)
	harness.Check(t, err)
	if response, err := io.ReadAll(conn); !strings.Contains(string(response), want) {
		t.Errorf("port %s responds to %q with %q (%v), which lacks %q", port, request, response, err, want)
	}
}

// usePorts uses the HTTP and Redis ports, the first two through the given Service.
func (a *application) usePorts(host string) {
	a.exchange(host, "7601", "GET /v1/kv/key-0 HTTP/1.0\r\nHost: "+host+"\r\n\r\n", "\r\n\r\nkey-0")
	a.exchange(host, "7701", "GET key-0\r\nQUIT\r\n", "$5\r\nkey-0")
	a.exchange(service, "7801", "CLUSTER NODES\r\nQUIT\r\n", "ringfort-1."+service)
}
