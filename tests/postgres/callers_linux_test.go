package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/tests/harness"
)

// prices is a table with UUIDs as keys, which PostgreSQL accepts in several spellings.
type prices struct {
	*database
	cluster harness.Operator
}

// transactionKey finds the current transaction in a context, as many services do.
type transactionKey struct{}

func (p prices) insert(price int) string {
	var id string
	// The letters make sure that the ID has another spelling in capitals.
	const insert = `INSERT INTO prices VALUES (overlay(gen_random_uuid()::text PLACING 'abc' FROM 1)::uuid, $1) RETURNING id::text`
	harness.Check(p.t, p.QueryRow(p.t.Context(), insert, price).Scan(&id))
	return id
}

// loadPrices fills its result from the IDs in the rows, which are always in small letters.
func loadPrices[K comparable](p prices) func(context.Context, []K) (map[K]int, error) {
	return func(ctx context.Context, ids []K) (map[K]int, error) {
		query := p.Query
		if tx, ok := ctx.Value(transactionKey{}).(pgx.Tx); ok {
			query = tx.Query
		}
		texts := make([]string, len(ids))
		for i, id := range ids {
			texts[i] = fmt.Sprint(id)
		}
		var id K
		var price int
		found := make(map[K]int)
		rows, _ := query(ctx, `SELECT id, price FROM prices WHERE id = ANY($1::text[]::uuid[])`, texts) // The rows carry the error.
		_, err := pgx.ForEachRow(rows, []any{&id, &price}, func() error {
			found[id] = price
			return nil
		})
		return found, err
	}
}

// openPrices returns a cache with a client of its own, like that of another process.
func openPrices[K comparable](p prices, load func(context.Context, []K) (map[K]int, error)) *readthrough.CacheOf[K, int] {
	cache, err := readthrough.NewOf(p.cluster.Client(), readthrough.ConfigOf[K, int]{
		Prefix: p.name + "/", TTL: time.Hour, NotFoundTTL: time.Hour, LoadMany: load,
	})
	harness.Check(p.t, err)
	p.t.Cleanup(cache.Close)
	return cache
}

func wantPrice[K comparable](ctx context.Context, t *testing.T, cache *readthrough.CacheOf[K, int], id K, want int) {
	t.Helper()
	if got, err := cache.Get(ctx, id); got != want || err != nil {
		t.Errorf("the price of %v is %d, %v; want %d", id, got, err, want)
	}
}

func (p prices) setPrice(id string, price int) func(context.Context) error {
	return func(ctx context.Context) error {
		_, err := p.Exec(ctx, `UPDATE prices SET price = $2 WHERE id = $1`, id, price)
		return err
	}
}

func TestRT13_OneCallerCannotHarmAnother(t *testing.T) {
	t.Parallel()
	servers := startServers(t, 3, "")
	for name, test := range map[string]func(*testing.T, prices){
		"a typed UUID in capitals":     testTypedUUID,
		"a string in capitals":         testStringInCapitals,
		"a malformed ID":               testMalformedID,
		"a transaction in the context": testTransactionInContext,
	} {
		t.Run(name, func(t *testing.T) {
			db := servers.newDatabase(t, `CREATE TABLE prices (id uuid PRIMARY KEY, price int NOT NULL)`)
			test(t, prices{db, servers.operator(t)})
		})
	}
}

func testTypedUUID(t *testing.T, p prices) {
	cache := openPrices(p, loadPrices[uuid.UUID](p))
	id := p.insert(1)
	capitals := uuid.MustParse(strings.ToUpper(id))
	wantPrice(t.Context(), t, cache, capitals, 1)
	harness.Check(t, cache.Change(t.Context(), []uuid.UUID{uuid.MustParse(id)}, p.setPrice(id, 2)))
	wantPrice(t.Context(), t, cache, capitals, 2)

	// A program that still has strings as keys reaches the same entry.
	harness.Check(t, openPrices(p, loadPrices[string](p)).Change(t.Context(), []string{id}, p.setPrice(id, 3)))
	wantPrice(t.Context(), t, cache, capitals, 3)
}

func testStringInCapitals(t *testing.T, p prices) {
	id, other := p.insert(1), p.insert(2)
	capitals := strings.ToUpper(id)
	batches := openPrices(p, loadPrices[string](p))
	got, err := batches.GetMany(t.Context(), []string{capitals, other})
	if got[other] != 2 || got[capitals] != 1 && err == nil {
		t.Errorf("got %v, %v; want the other row, and the first one or an error", got, err)
	}

	// This loader would find the row, so an absence can only come from the cache.
	single := openPrices(p, func(ctx context.Context, ids []string) (map[string]int, error) {
		found, err := loadPrices[string](p)(ctx, ids)
		return map[string]int{ids[0]: found[strings.ToLower(ids[0])]}, err
	})
	wantPrice(t.Context(), t, single, capitals, 1)

	canonical, err := readthrough.New(p.cluster.Client(), readthrough.Config[int]{
		Prefix: p.name + "-canonical/", TTL: time.Hour, NotFoundTTL: time.Hour, LoadMany: loadPrices[string](p), KeyText: strings.ToLower,
	})
	harness.Check(t, err)
	defer canonical.Close()
	wantPrice(t.Context(), t, canonical, capitals, 1)
	harness.Check(t, canonical.Change(t.Context(), []string{id}, p.setPrice(id, 3)))
	wantPrice(t.Context(), t, canonical, capitals, 3)
}

func testMalformedID(t *testing.T, p prices) {
	const invalidText = "22P02"
	cache := openPrices(p, loadPrices[string](p))
	for round := range 50 {
		shared, own := p.insert(round), p.insert(round)
		var calls sync.WaitGroup
		calls.Go(func() {
			_, err := cache.GetMany(t.Context(), []string{shared, fmt.Sprint("undefined", round)})
			if refusal, ok := errors.AsType[*pgconn.PgError](err); !ok || refusal.Code != invalidText {
				t.Errorf("the caller with the malformed ID got %v", err)
			}
		})
		calls.Go(func() { wantPrice(t.Context(), t, cache, shared, round) })
		calls.Go(func() { wantPrice(t.Context(), t, cache, own, round) })
		calls.Wait()
	}
}

func testTransactionInContext(t *testing.T, p prices) {
	cache, other := openPrices(p, loadPrices[string](p)), openPrices(p, loadPrices[string](p))
	rolledBack, changed := p.insert(1), p.insert(1)
	tx, err := p.BeginTx(t.Context(), pgx.TxOptions{IsoLevel: pgx.RepeatableRead})
	harness.Check(t, err)
	defer func() { _ = tx.Rollback(context.Background()) }() // It has ended, unless the test has failed.
	_, err = tx.Exec(t.Context(), `UPDATE prices SET price = -1 WHERE id = $1`, rolledBack)
	harness.Check(t, err)
	harness.Check(t, other.Change(t.Context(), []string{changed}, p.setPrice(changed, 2))) // The snapshot of tx is older.

	inTransaction := context.WithValue(t.Context(), transactionKey{}, tx)
	wantPrice(inTransaction, t, cache, rolledBack, 1)
	wantPrice(inTransaction, t, cache, changed, 2)
	harness.Check(t, tx.Rollback(t.Context()))
	wantPrice(t.Context(), t, other, rolledBack, 1)
	wantPrice(t.Context(), t, other, changed, 2)
}
