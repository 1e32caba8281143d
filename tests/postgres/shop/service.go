package shop

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/readthrough"
)

var (
	target       = flag.String("target", "", "nodes of the cluster")
	database     = flag.String("database", "", "connection string of PostgreSQL")
	prefix       = flag.String("prefix", "", "prefix of the cache, below cache/")
	memory       = flag.Bool("memory", false, "keep values in memory, with leases")
	batches      = flag.Bool("batches", false, "use LoadMany instead of Load")
	ttl          = flag.Duration("ttl", time.Hour, "TTL of values and of missing rows")
	staleIfError = flag.Duration("stale-if-error", 0, "StaleIfError of the cache")
)

// Update commits a write, and returns the new value.
type Update[V any] = func(context.Context) (V, error)

// Write runs an update and tells the cache, in the way that the request's parameter "way" names. It reports
// whether the cache has promised that later reads see what the update has committed.
type Write[V any] func(ctx context.Context, cache *readthrough.Cache[V], way, id string, update Update[V]) (promised bool, err error)

// CommitThenInvalidate invalidates after a successful commit, and retries that.
func CommitThenInvalidate[V any](ctx context.Context, cache *readthrough.Cache[V], _, id string, update Update[V]) (promised bool, err error) {
	if _, err := update(ctx); err != nil {
		return false, err
	}
	for range 3 {
		err = cache.Invalidate(ctx, id)
		if err == nil {
			break
		}
	}
	return err == nil, err
}

type service[V Value[V]] struct {
	db    *pgxpool.Pool
	cache *readthrough.Cache[V]
	write Write[V]

	mu    sync.Mutex
	loads map[string]int64
}

// Serve completes cfg from the flags, which must have been parsed, and serves until the process is killed.
func Serve[V Value[V]](cfg readthrough.Config[V], write Write[V]) error {
	ctx := context.Background()
	db, err := pgxpool.New(ctx, *database)
	if err != nil {
		return err
	}
	defer db.Close()
	var options []client.Option
	if *memory {
		options = append(options, client.WithCache(64<<20), client.WithLeases("cache/"))
	}
	c, err := client.Open(ctx, *target, options...)
	if err != nil {
		return err
	}
	defer c.Close()

	s := &service[V]{db: db, write: write, loads: make(map[string]int64)}
	cfg.Prefix = "cache/" + *prefix + "/"
	cfg.TTL = *ttl
	cfg.NotFoundTTL = *ttl
	cfg.StaleIfError = *staleIfError
	if *batches {
		cfg.LoadMany = s.loadMany
	} else {
		cfg.Load = s.load
	}
	s.cache, err = readthrough.New(c, cfg)
	if err != nil {
		return err
	}
	defer s.cache.Close()

	listener, err := net.FileListener(os.NewFile(3, "listener"))
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("GET /products", handler(s.getProducts))
	mux.Handle("POST /products/{id}", handler(s.writeProduct))
	mux.Handle("DELETE /products/{id}", handler(s.writeProduct))
	mux.Handle("GET /loads", handler(s.getLoads))
	return http.Serve(listener, mux)
}

// handler answers with a list of numbers.
type handler func(*http.Request) ([]int64, error)

func (h handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	numbers, err := h(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_ = json.NewEncoder(w).Encode(numbers) // The caller may have hung up.
}

func (s *service[V]) getProducts(r *http.Request) ([]int64, error) {
	ids := r.URL.Query()["id"]
	products, err := s.read(r.Context(), ids)
	if err != nil {
		return nil, err
	}
	revisions := make([]int64, len(ids))
	for i, id := range ids {
		product, found := products[id]
		if found && product != product.at(id, product.revision()) {
			return nil, fmt.Errorf("the cache has returned %+v for product %s", product, id)
		}
		revisions[i] = product.revision()
	}
	return revisions, nil
}

func (s *service[V]) read(ctx context.Context, ids []string) (map[string]V, error) {
	if len(ids) != 1 {
		return s.cache.GetMany(ctx, ids)
	}
	product, err := s.cache.Get(ctx, ids[0])
	if errors.Is(err, readthrough.ErrNotFound) {
		return nil, nil
	}
	return map[string]V{ids[0]: product}, err
}

// writeProduct passes the request's context on, so a caller that hangs up cancels the write at any step.
func (s *service[V]) writeProduct(r *http.Request) ([]int64, error) {
	id := r.PathValue("id")
	var committed int64
	promised, err := s.write(r.Context(), s.cache, r.URL.Query().Get("way"), id, func(ctx context.Context) (product V, _ error) {
		revision, err := s.commit(ctx, r)
		if err != nil {
			return product, err
		}
		committed = revision
		return product.at(id, revision), s.afterCommit(ctx, r)
	})
	if promised && committed > 0 {
		fmt.Println(id, committed)
	}
	return []int64{committed}, err
}

func (s *service[V]) countLoads(ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		s.loads[id]++
	}
}

func (s *service[V]) getLoads(r *http.Request) (loads []int64, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range r.URL.Query()["id"] {
		loads = append(loads, s.loads[id])
	}
	return loads, nil
}
