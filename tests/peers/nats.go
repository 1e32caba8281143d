package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const natsBucket = "peers"

type natsCluster struct {
	servers
	urls string
	tls  *tlsFiles
}

// startNATS starts three servers that sync each write.
func startNATS(ctx context.Context, s setup) (system, error) {
	addresses, err := freeAddresses(6)
	if err != nil {
		return nil, err
	}
	n := &natsCluster{urls: "nats://" + strings.Join(addresses[3:], ",nats://"), tls: s.tls}
	var secure string
	if s.tls != nil {
		secure = fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, verify: true }", s.tls.Cert, s.tls.Key, s.tls.Authorities)
	}
	for i, route := range addresses[:3] {
		home := filepath.Join(s.dir, fmt.Sprintf("s%d", i))
		config := filepath.Join(home, "nats.conf")
		text := fmt.Sprintf("server_name: s%d\nlisten: %q\njetstream { store_dir: %q, sync_interval: always }\ncluster { name: peers, listen: %q, routes: [%q, %q, %q]\n%s }\n%s\n",
			i, addresses[3+i], home, route, "nats://"+addresses[0], "nats://"+addresses[1], "nats://"+addresses[2], secure, secure)
		if err = errors.Join(os.MkdirAll(home, 0o700), os.WriteFile(config, []byte(text), 0o600)); err == nil {
			err = n.start(s.binary, "-c", config, "-l", filepath.Join(home, "log"))
		}
		if err != nil {
			n.stop()
			return nil, err
		}
	}
	if err := until(ctx, n.createBucket); err != nil {
		n.stop()
		return nil, err
	}
	return n, nil
}

func (n *natsCluster) dial() (s *natsStore, err error) {
	s = &natsStore{}
	var options []nats.Option
	if n.tls != nil {
		options = append(options, nats.Secure(n.tls.client()))
	}
	if s.conn, err = nats.Connect(n.urls, options...); err != nil {
		return nil, err
	}
	if s.js, err = jetstream.New(s.conn); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (n *natsCluster) createBucket(ctx context.Context) error {
	s, err := n.dial()
	if err != nil {
		return err
	}
	defer s.close()
	_, err = s.js.CreateOrUpdateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: natsBucket, Replicas: 3, Storage: jetstream.FileStorage})
	return err
}

func (n *natsCluster) connect(ctx context.Context) (store, error) {
	s, err := n.dial()
	if err != nil {
		return nil, err
	}
	if err := until(ctx, func(ctx context.Context) (err error) {
		s.bucket, err = s.js.KeyValue(ctx, natsBucket)
		return err
	}); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

type natsStore struct {
	conn   *nats.Conn
	js     jetstream.JetStream
	bucket jetstream.KeyValue
}

// putMany publishes to the bucket's stream, because its key-value API has no asynchronous put.
func (s *natsStore) putMany(ctx context.Context, keys []string, values [][]byte) (err error) {
	acks := make([]jetstream.PubAckFuture, len(keys))
	for i, key := range keys {
		if acks[i], err = s.js.PublishAsync("$KV."+natsBucket+"."+key, values[i]); err != nil {
			return err
		}
	}
	for _, ack := range acks {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (s *natsStore) put(ctx context.Context, key string, value []byte) error {
	_, err := s.bucket.Put(ctx, key, value)
	return err
}

func (s *natsStore) get(ctx context.Context, key string) error {
	_, err := s.bucket.Get(ctx, key)
	return err
}

func (s *natsStore) close() { s.conn.Close() }
