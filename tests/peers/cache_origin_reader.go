package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidisaside"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/readthrough"
)

// originCommand runs one of the processes of the part origin. It is not meant to be typed.
const originCommand = "origin-reader"

// The lines that such a process prints, each with its time.
const eventReady, eventLoading, eventLoaded, eventDone = "ready", "loading", "loaded", "done"

// originCache is a read-through cache with its defaults, and a TTL of an hour.
type originCache struct {
	get   func(ctx context.Context, key string) error
	close func()
}

func openOriginCache(ctx context.Context, system, address string, load func(key string) []byte) (originCache, error) {
	if system == "redis" {
		aside, err := rueidisaside.NewClient(rueidisaside.ClientOption{ClientOption: rueidis.ClientOption{InitAddress: []string{address}}})
		if err != nil {
			return originCache{}, err
		}
		loadString := func(_ context.Context, key string) (string, error) { return string(load(key)), nil }
		get := func(ctx context.Context, key string) error {
			_, err := aside.Get(ctx, time.Hour, key, loadString)
			return err
		}
		return originCache{get, aside.Close}, nil
	}
	c, err := client.Open(ctx, address, client.WithCache(cacheBytes), client.WithLeases(leasedPrefix))
	if err != nil {
		return originCache{}, err
	}
	unchanged := func(data []byte) ([]byte, error) { return data, nil }
	cache, err := readthrough.New(c, readthrough.Config[[]byte]{
		Prefix: leasedPrefix + "origin/", TTL: time.Hour, Encode: unchanged, Decode: unchanged,
		Load: func(_ context.Context, key string) ([]byte, error) { return load(key), nil },
	})
	if err != nil {
		return originCache{}, errors.Join(err, c.Close())
	}
	get := func(ctx context.Context, key string) error {
		_, err := cache.Get(ctx, key)
		return err
	}
	return originCache{get, func() {
		cache.Close()
		c.Close()
	}}, nil
}

// runOriginReader has all its callers get the key on standard input, and then waits to be killed.
func runOriginReader(ctx context.Context, args []string) error {
	if len(args) != 2 {
		return errors.New("want a system and its address")
	}
	const warmUp = "warm-up/"
	report := func(event string) { fmt.Println(event, time.Now().UnixNano()) }
	cache, err := openOriginCache(ctx, args[0], args[1], func(key string) []byte {
		if !strings.HasPrefix(key, warmUp) {
			report(eventLoading)
			time.Sleep(originTime)
			report(eventLoaded)
		}
		return []byte(key)
	})
	if err != nil {
		return err
	}
	defer cache.close()
	for i := range 30 { // this connects to every node
		if err := cache.get(ctx, fmt.Sprint(warmUp, i)); err != nil {
			return err
		}
	}
	report(eventReady)
	var key string
	if _, err := fmt.Scanln(&key); err != nil {
		return err
	}
	if err := each(ctx, originCallers, func(ctx context.Context, _ int) error { return cache.get(ctx, key) }); err != nil {
		return err
	}
	report(eventDone)
	<-ctx.Done()
	return nil
}
