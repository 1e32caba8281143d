package readthrough_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/readthrough"
)

// startOf is start for other types.
func startOf[K comparable, V any](w *world, cfg readthrough.ConfigOf[K, V]) *readthrough.CacheOf[K, V] {
	cfg.Prefix, cfg.Logger = prefix, w.cfg.Logger
	if cfg.TTL == 0 {
		cfg.TTL = time.Minute
	}
	cache, err := readthrough.NewOf(w.server.Client(client.WithCache(1<<20), client.WithLeases(prefix)), cfg)
	w.must(err)
	w.Cleanup(cache.Close)
	return cache
}

// deployment is a cache whose loader derives a value from the origin's.
func deployment[V any](w *world, version string, of func(string) V) *readthrough.Cache[V] {
	return startOf(w, readthrough.Config[V]{Version: version, NotFoundTTL: time.Minute, Load: func(ctx context.Context, key string) (V, error) {
		value, err := w.load(ctx, key)
		return of(value), err
	}})
}

func wantOf[K, V comparable](w *world, cache *readthrough.CacheOf[K, V], key K, want V, wantErr error) {
	w.Helper()
	if got, err := cache.Get(w.Context(), key); got != want || !errors.Is(err, wantErr) {
		w.Errorf("got %v, %v; want %v, %v", got, err, want, wantErr)
	}
}

type (
	product        struct{ Name string }
	visibleProduct struct {
		Name    string
		Visible bool
	}
)

func TestRT12_TwoTypesShareAKeyAndItsInvalidations(t *testing.T) {
	inWorld(t, func(w *world) {
		older := deployment(w, "", func(name string) product { return product{name} })
		newer := deployment(w, "", func(name string) visibleProduct { return visibleProduct{name, true} })
		readBoth := func(name string, visible bool, err error) {
			w.Helper()
			for range 5 {
				wantOf(w, older, "k", product{name}, err)
				wantOf(w, newer, "k", visibleProduct{name, visible}, err)
			}
		}
		readBoth("old", true, nil)
		w.wantLoads(2)
		w.value.Store("new")
		w.must(older.Invalidate(w.Context(), "k"))
		readBoth("new", true, nil)
		w.value.Store("absent")
		w.must(newer.Invalidate(w.Context(), "k"))
		readBoth("", false, readthrough.ErrNotFound)
		w.wantLoads(6)
		if got := newer.Stats().Mismatches; got != 3 {
			w.Errorf("%d mismatches were counted", got)
		}
	})
}

func TestRT12_AValueThatAnotherVersionHasKeptExpiresInTime(t *testing.T) {
	for _, first := range []string{"old", "absent"} {
		inWorld(t, func(w *world) {
			older, newer := deployment(w, "1", strings.ToLower), deployment(w, "2", strings.ToUpper)
			w.value.Store(first)
			_, _ = older.Get(w.Context(), "k")
			time.Sleep(50 * time.Second)
			w.value.Store("new")
			wantOf(w, newer, "k", "NEW", nil)
			for range 3 { // so that it is in memory
				_, _ = older.Get(w.Context(), "k")
			}
			w.wantLoads(2)
			time.Sleep(9 * time.Second)
			_, _ = older.Get(w.Context(), "k")
			time.Sleep(time.Second)
			wantOf(w, older, "k", "new", nil)
			wantOf(w, newer, "k", "NEW", nil)
			w.wantLoads(3)
		})
	}
}

func TestRT11_TwoVersionsShareAKeyInDoubtAndItsBound(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.StaleIfError = time.Hour
		older := w.start()
		w.cfg.Version = "2"
		newer := w.start()
		_ = older.beginChange(w.Context())(errOrigin)
		for range 9 {
			older.want("old", loadTime)
			time.Sleep(time.Second)
			newer.want("old", loadTime)
		}
		w.wantLoads(2)
		w.value.Store("fail")
		time.Sleep(time.Second)
		older.want(errOrigin, loadTime)
	})
}

func TestRT12_EntriesWithoutAShapeAreMisses(t *testing.T) {
	for _, stored := range []string{`value:"other"`, "notfound:", `nothing:retained:1000:0000000000000000:"other"`} {
		inWorld(t, func(w *world) {
			p := w.start()
			_, err := p.client.Put(w.Context(), prefix+"k", []byte(stored), client.WithTTL(time.Hour))
			w.must(err)
			p.want("old", loadTime)
			p.want("old", 0)
		})
	}
}

func TestAValueThatNoLongerDecodesIsLoadedAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		withHeader := func(header string) process {
			w.cfg.Encode = func(value string) ([]byte, error) { return []byte(header + value), nil }
			w.cfg.Decode = func(data []byte) (string, error) {
				if value, found := strings.CutPrefix(string(data), header); found {
					return value, nil
				}
				return "", errors.New("another header")
			}
			return w.start()
		}
		withHeader("a").want("old", loadTime)
		p := withHeader("b")
		p.want("old", loadTime)
		p.want("old", 0)
	})
}

func TestAValueThatWouldChangeIsAnError(t *testing.T) {
	type secret struct {
		Hash string `json:"-"`
	}
	inWorld(t, func(w *world) {
		wantOf(w, deployment(w, "", func(hash string) secret { return secret{hash} }), "k", secret{}, readthrough.ErrLossy)
	})
}

func TestTypedKeysHaveOneText(t *testing.T) {
	inWorld(t, func(w *world) {
		ids := startOf(w, readthrough.ConfigOf[uuid.UUID, string]{Load: func(_ context.Context, id uuid.UUID) (string, error) { return id.String(), nil }})
		const text = "f81d4fae-7dec-11d0-a765-00a0c91e6bf6"
		wantOf(w, ids, uuid.MustParse(strings.ToUpper(text)), text, nil)
		_, err := w.server.Client().Get(w.Context(), prefix+text)
		w.must(err)

		numbers := startOf(w, readthrough.ConfigOf[int, int]{LoadMany: func(context.Context, []int) (map[int]int, error) {
			return map[int]int{1: 10}, readthrough.KeyErrorsOf[int]{2: errOrigin}
		}})
		if got, err := numbers.GetMany(w.Context(), []int{1, 2, 3}); len(got) != 1 || got[1] != 10 || !errors.Is(err, errOrigin) {
			w.Error(got, err)
		}

		type pair struct{ A, B int }
		cfg := readthrough.ConfigOf[pair, int]{Prefix: prefix, TTL: time.Hour, Load: func(context.Context, pair) (int, error) { return 0, nil }}
		if _, err := readthrough.NewOf(w.server.Client(), cfg); !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), "KeyText") {
			w.Errorf("a struct as a key gives %v", err)
		}
	})
}

// loadInSmallLetters is an origin that ignores case, and has every row but "absent".
func loadInSmallLetters(_ context.Context, keys []string) (map[string]string, error) {
	values := make(map[string]string)
	for _, key := range keys {
		values[strings.ToLower(key)] = "row"
	}
	delete(values, "absent")
	return values, nil
}

func TestRT8_ARowInAnotherSpellingIsNeverCachedAsMissing(t *testing.T) {
	for _, keys := range [][]string{{"K"}, {"K", "other"}, {"K", "k"}} {
		inWorld(t, func(w *world) {
			w.cfg.Load, w.cfg.LoadMany = nil, loadInSmallLetters
			w.cfg.NotFoundTTL = time.Minute
			got, err := w.start().GetMany(w.Context(), append(keys, "absent"))
			if len(got) != len(keys)-1 || !errors.Is(err, readthrough.ErrOtherKey) {
				w.Error(keys, got, err)
			}
			w.cfg.Load = w.load
			wantOf(w, w.start().Cache, "K", "old", nil)
		})
	}
}

func TestKeyTextJoinsSpellings(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Load, w.cfg.LoadMany = nil, loadInSmallLetters
		w.cfg.KeyText = strings.ToLower
		p := w.start()
		if got, err := p.GetMany(w.Context(), []string{"K", "k"}); len(got) != 2 || err != nil {
			w.Error(got, err)
		}
		w.must(p.Invalidate(w.Context(), "K"))
		p.want("row", 0)
		p.wantCalls(2)
		wantOf(w, p.Cache, ".CHANGE/x", "", client.ErrInvalid)
	})
}
