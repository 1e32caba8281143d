package shop

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/ringfort/ringfort/client/readthrough"
)

// Schema creates the table. The loads of a broken row fail.
const Schema = `CREATE TABLE products (id text PRIMARY KEY, revision bigint NOT NULL, broken bool NOT NULL DEFAULT false)`

const (
	upsert = `INSERT INTO products VALUES ($1, 1) ON CONFLICT (id) DO UPDATE SET revision = products.revision + 1 RETURNING revision`
	update = `UPDATE products SET revision = revision + 1 WHERE id = $1 RETURNING revision`
	remove = `DELETE FROM products WHERE id = $1 RETURNING 0`
)

func (s *service[V]) load(ctx context.Context, id string) (V, error) {
	products, err := s.loadMany(ctx, []string{id})
	product, found := products[id]
	if err == nil && !found {
		err = readthrough.ErrNotFound
	}
	return product, err
}

func (s *service[V]) loadMany(ctx context.Context, ids []string) (map[string]V, error) {
	s.countLoads(ids)
	var (
		id       string
		revision int64
		broken   bool
		zero     V
	)
	products := make(map[string]V)
	rows, _ := s.db.Query(ctx, `SELECT id, revision, broken FROM products WHERE id = ANY($1)`, ids) // The rows carry the error.
	_, err := pgx.ForEachRow(rows, []any{&id, &revision, &broken}, func() error {
		if broken {
			return errors.New("the row is broken")
		}
		products[id] = zero.at(id, revision)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return products, work(ctx)
}

// commit makes the write that a request asks for, in an explicit transaction if it has that parameter.
func (s *service[V]) commit(ctx context.Context, r *http.Request) (revision int64, err error) {
	run := func(queryRow func(context.Context, string, ...any) pgx.Row) error {
		id := r.PathValue("id")
		if r.Method == http.MethodDelete {
			return queryRow(ctx, remove, id).Scan(&revision)
		}
		err := queryRow(ctx, update, id).Scan(&revision)
		if errors.Is(err, pgx.ErrNoRows) {
			return queryRow(ctx, upsert, id).Scan(&revision)
		}
		return err
	}
	if r.URL.Query().Has("transaction") {
		err = pgx.BeginFunc(ctx, s.db, func(tx pgx.Tx) error { return run(tx.QueryRow) })
	} else {
		err = run(s.db.QueryRow)
	}
	return revision, err
}

// afterCommit does what the parameter "then" asks for.
func (s *service[V]) afterCommit(ctx context.Context, r *http.Request) error {
	switch r.URL.Query().Get("then") {
	case "work":
		return work(ctx)
	case "fail":
		return errors.New("a step after the commit has failed")
	case "wait": // The test holds this lock.
		_, err := s.db.Exec(ctx, `SELECT pg_advisory_xact_lock(hashtext($1))`, r.PathValue("id"))
		return err
	}
	return nil
}

// work takes a moment, so that other processes can overtake this one.
func work(ctx context.Context) error {
	select {
	case <-time.After(rand.N(10 * time.Millisecond)):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
