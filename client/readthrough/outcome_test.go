package readthrough_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
	"github.com/ringfort/ringfort/client/readthrough"
	"github.com/ringfort/ringfort/internal/testing/testtier"
)

const (
	rowTTL     = 10 * time.Second
	rowTimeout = time.Second
)

var errEncode = errors.New("the value cannot be encoded")

type (
	config    = readthrough.Config[string]
	rowLoader = func(context.Context, string) (string, error)
)

// table is an origin with many rows. Some values stand for what else a loader can do.
type table struct {
	w       *world
	parents process // a cache in which every key is missing

	mu     sync.Mutex
	others string // the value of the rows that are not in the map
	rows   map[string]string
}

func (w *world) newTable() *table {
	w.cfg.Prefix = "parents/"
	w.cfg.Load = func(context.Context, string) (string, error) { return "", readthrough.ErrNotFound }
	tb := &table{w: w, parents: w.start()}
	w.cfg = config{Prefix: prefix, TTL: rowTTL, LoadTimeout: rowTimeout, Logger: w.cfg.Logger}
	w.cfg.Decode = func(data []byte) (string, error) { return string(data), nil }
	w.cfg.Encode = func(value string) ([]byte, error) {
		switch value {
		case "encode error":
			return nil, errEncode
		case "encode panic":
			panic("a bug")
		}
		return []byte(value), nil
	}
	return tb
}

func (tb *table) set(others string, rows map[string]string) {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	tb.others, tb.rows = others, rows
}

func (tb *table) valueOf(key string) string {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	if value, found := tb.rows[key]; found {
		return value
	}
	return tb.others
}

func (tb *table) load(ctx context.Context, key string) (string, error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
	value := tb.valueOf(key)
	switch value {
	case "absent":
		return "", readthrough.ErrNotFound
	case "wrapped absent":
		return "", fmt.Errorf("row %s: %w", key, readthrough.ErrNotFound)
	case "nested absent":
		return tb.parents.Get(ctx, key)
	case "wrapped nested absent":
		_, err := tb.parents.Get(ctx, key)
		return "", fmt.Errorf("its parent: %w", err)
	case "error":
		return "", errOrigin
	case "wrapped error":
		return "", fmt.Errorf("row %s: %w", key, errOrigin)
	case "hang":
		<-ctx.Done()
		return "", ctx.Err()
	case "hang, then absent":
		<-ctx.Done()
		return "", readthrough.ErrNotFound
	case "hang beyond the context":
		select {
		case <-time.After(rowTimeout * 3 / 2):
		case <-tb.w.Context().Done():
		}
	case "panic":
		panic("a bug")
	}
	return value, nil
}

// loadRows loads one row after another, in the order of an index.
func loadRows(ctx context.Context, keys []string, load rowLoader) (map[string]string, readthrough.KeyErrors) {
	values, failed := map[string]string{}, readthrough.KeyErrors{}
	for _, key := range slices.Sorted(slices.Values(keys)) {
		value, err := load(ctx, key)
		if err != nil {
			failed[key] = err
		} else {
			values[key] = value
		}
	}
	return values, failed
}

// form is one way to write a loader. Its report function returns the rows from LoadMany.
type form struct {
	single     bool // it has a Load
	failsBatch bool // the error of one row is that of the whole call
	report     func(map[string]string, readthrough.KeyErrors) (map[string]string, error)
}

var forms = map[string]form{
	"Load":          {single: true},
	"KeyErrors":     {report: asKeyErrors},
	"both loaders":  {single: true, report: asKeyErrors},
	"a plain error": {failsBatch: true, report: asPlainError},
	"wrapped KeyErrors": {report: func(values map[string]string, failed readthrough.KeyErrors) (map[string]string, error) {
		if len(failed) == 0 {
			return values, nil
		}
		return values, fmt.Errorf("query: %w", failed)
	}},
	"wrapped KeyErrors without values": {report: func(values map[string]string, failed readthrough.KeyErrors) (map[string]string, error) {
		if len(failed) == 0 {
			return values, nil
		}
		return nil, fmt.Errorf("query: %w", failed)
	}},
}

func asKeyErrors(values map[string]string, failed readthrough.KeyErrors) (map[string]string, error) {
	return values, failed
}

func asPlainError(values map[string]string, failed readthrough.KeyErrors) (map[string]string, error) {
	for _, err := range failed {
		return nil, err
	}
	return values, nil
}

func (tb *table) start(f form) process {
	if f.single {
		tb.w.cfg.Load = tb.load
	}
	if f.report != nil {
		tb.w.cfg.LoadMany = func(ctx context.Context, keys []string) (map[string]string, error) {
			return f.report(loadRows(ctx, keys, tb.load))
		}
	}
	return tb.w.start()
}

// outcome is what a row of the table means in every form.
type outcome struct {
	want      any  // a value or an error
	cached    bool // given NotFoundTTL
	outage    bool // StaleIfError hides it
	stopsCall bool // LoadMany cannot report its other keys
}

var outcomes = map[string]outcome{
	"value":                   {want: "value", cached: true},
	"absent":                  {want: readthrough.ErrNotFound, cached: true},
	"wrapped absent":          {want: readthrough.ErrNotFound, cached: true},
	"nested absent":           {want: readthrough.ErrNotFound},
	"wrapped nested absent":   {want: readthrough.ErrNotFound},
	"error":                   {want: errOrigin, outage: true},
	"wrapped error":           {want: errOrigin, outage: true},
	"encode error":            {want: errEncode, outage: true},
	"encode panic":            {want: readthrough.ErrLoadPanic, outage: true},
	"hang":                    {want: readthrough.ErrLoadTimeout, outage: true},
	"hang, then absent":       {want: readthrough.ErrLoadTimeout, outage: true},
	"hang beyond the context": {want: readthrough.ErrLoadTimeout, outage: true, stopsCall: true},
	"panic":                   {want: readthrough.ErrLoadPanic, outage: true, stopsCall: true},
}

var options = map[string]func(*config){
	"no option":         func(*config) {},
	"NotFoundTTL":       func(c *config) { c.NotFoundTTL = rowTTL },
	"StaleIfError":      func(c *config) { c.StaleIfError = time.Hour },
	"RefreshBefore":     func(c *config) { c.RefreshBefore = rowTTL / 2 },
	"MaxStale":          func(c *config) { c.MaxStale = rowTimeout / 2 },
	"MaxBatch":          func(c *config) { c.MaxBatch, c.MaxLoads = 2, 2 },
	"LoadIfUnavailable": func(c *config) { c.LoadIfUnavailable, c.ClusterTimeout = true, rowTimeout },
	"TTLOf and Jitter": func(c *config) {
		c.TTLOf = func(string, string) time.Duration { return rowTTL * 9 / 10 }
		c.Jitter = 0.1
	},
}

func allOptions(c *config) {
	for _, set := range options {
		set(c)
	}
}

func TestRT8_EveryOutcomeWithAllOptions(t *testing.T) { testOutcomes(t, allOptions) }

func TestRT8_EveryOutcomeWithEachOption(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for name, option := range options {
		t.Run(name, func(t *testing.T) { testOutcomes(t, option) })
	}
}

func testOutcomes(t *testing.T, option func(*config)) {
	for formName, f := range forms {
		for row, o := range outcomes {
			t.Run(formName+"/"+row, func(t *testing.T) {
				inWorld(t, func(w *world) {
					tb := w.newTable()
					option(&w.cfg)
					outcomeTest{tb, tb.start(f), f, row, o}.run()
				})
			})
		}
	}
}

// outcomeTest gives an outcome to the row "alone", which it reads with Get, and to the row "k", which it
// reads together with two healthy rows.
type outcomeTest struct {
	*table
	p    process
	form form
	row  string
	outcome
}

func (ot outcomeTest) run() {
	cfg := ot.w.cfg
	if cfg.LoadIfUnavailable {
		fault := ot.w.server.FailNext(kvtest.Match{Prefix: prefix, Times: kvtest.Forever}, client.ErrUnavailable)
		ot.setRows("direct", ot.row)
		ot.check("without the cluster", ot.want, "direct")
		fault.Lift()
		time.Sleep(rowTTL)
	}

	ot.setRows("cold", ot.row)
	ot.check("a cold cache", ot.want, "cold")

	ot.setRows("cold", "healed")
	if ot.cached && (ot.want != readthrough.ErrNotFound || cfg.NotFoundTTL > 0) {
		ot.check("the next read", ot.want, "cold")
	} else {
		ot.check("the next read", "healed", "cold")
	}

	time.Sleep(rowTTL)
	ot.setRows("old", "old")
	ot.check("warming", "old", "old")
	ot.setRows("new", ot.row)
	time.Sleep(rowTTL / 2)
	ot.check("before the TTL", "old", "old") // This read starts the refresh.
	time.Sleep(rowTTL / 2)
	want := ot.want
	if ot.outage && cfg.StaleIfError > 0 {
		want = "old"
	}
	ot.check("after the TTL", want, "new")

	// An outage brings back the latest value, unless the row was found absent since.
	time.Sleep(2 * rowTTL)
	ot.setRows("new", "error")
	if cfg.StaleIfError == 0 || want == readthrough.ErrNotFound {
		want = errOrigin
	}
	ot.row, ot.outcome = "error", outcomes["error"]
	ot.check("a later outage", want, "new")
}

func (ot outcomeTest) setRows(healthy, row string) {
	ot.set(healthy, map[string]string{"alone": row, "k": row})
}

func (ot outcomeTest) check(when string, want any, healthy string) {
	ot.w.Helper()
	wantErr, _ := want.(error)
	got, err := ot.p.Get(ot.w.Context(), "alone")
	if !errors.Is(err, wantErr) || err == nil && got != want {
		ot.w.Errorf("%s: Get returned %q, %.100v; want %v", when, got, err, want)
	}

	values, err := ot.p.GetMany(ot.w.Context(), []string{"k", "a", "b"})
	if wantErr == readthrough.ErrNotFound && ot.row != "wrapped nested absent" {
		wantErr = nil // GetMany leaves the key out.
	}
	wantValue, _ := want.(string)
	if !errors.Is(err, wantErr) || values["k"] != wantValue {
		ot.w.Errorf("%s: GetMany returned %v, %.100v; want %v", when, values, err, want)
	}
	for _, key := range []string{"a", "b"} {
		failed := values[key] == "old" || values[key] == "" && err != nil
		if values[key] != healthy && !(failed && ot.failsNeighbors()) {
			ot.w.Errorf("%s: the healthy row %s is %q, want %q", when, key, values[key], healthy)
		}
	}
	time.Sleep(rowTimeout) // Loaders that ignore their context end.
}

func (ot outcomeTest) failsNeighbors() bool {
	return ot.form.report != nil && (ot.stopsCall || ot.outage && ot.form.failsBatch)
}

// A key that LoadMany leaves out is absent only if the loader has come to that key.
func TestRT8_AKeyThatIsLeftOut(t *testing.T) {
	leaveOut := func(wrap string) form {
		return form{report: func(values map[string]string, failed readthrough.KeyErrors) (map[string]string, error) {
			delete(failed, "gone")
			delete(failed, "z")
			if wrap != "" && len(failed) > 0 {
				return values, fmt.Errorf(wrap, failed)
			}
			return values, failed
		}}
	}
	for name, f := range map[string]form{"KeyErrors": leaveOut(""), "wrapped": leaveOut("query: %w")} {
		for _, row := range []string{"new", "error", "hang"} {
			t.Run(name+"/"+row, func(t *testing.T) {
				inWorld(t, func(w *world) {
					tb := w.newTable()
					w.cfg.StaleIfError, w.cfg.NotFoundTTL = time.Hour, time.Hour
					p, keys := tb.start(f), []string{"a", "gone", "k", "z"}
					tb.set("old", nil)
					p.wantCount("old", 4, keys)
					time.Sleep(rowTTL + time.Second)
					tb.set("new", map[string]string{"gone": "absent", "k": row})
					values, err := p.GetMany(w.Context(), keys)
					if len(values) != 3 || values["a"] != "new" || values["z"] != "new" || err != nil {
						w.Errorf("got %v, %v", values, err)
					}
				})
			})
		}
	}
}

func TestRT8_AnAbsenceAndAnOutageInOneErrorStayApart(t *testing.T) {
	for name, join := range map[string]func(readthrough.KeyErrors) error{
		"all errors": func(failed readthrough.KeyErrors) error { return errors.Join(slices.Collect(maps.Values(failed))...) },
		"KeyErrors": func(failed readthrough.KeyErrors) error {
			gone := failed["gone"]
			delete(failed, "gone")
			return errors.Join(failed, gone)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				tb := w.newTable()
				w.cfg.StaleIfError, w.cfg.NotFoundTTL = time.Hour, time.Hour
				p := tb.start(form{report: func(values map[string]string, failed readthrough.KeyErrors) (map[string]string, error) {
					if len(failed) == 0 {
						return values, nil
					}
					return values, join(failed)
				}})
				keys := []string{"a", "gone", "k"}
				tb.set("old", nil)
				p.wantCount("old", 3, keys)
				time.Sleep(rowTTL + time.Second)
				tb.set("new", map[string]string{"gone": "absent", "k": "error"})
				values, err := p.GetMany(w.Context(), keys)
				if !maps.Equal(values, map[string]string{"a": "new", "k": "old"}) || err != nil {
					w.Errorf("got %v, %v", values, err)
				}
			})
		})
	}
}

func TestRT8_ALoaderThatHidesItsTimeoutCachesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		tb := w.newTable()
		w.cfg.NotFoundTTL = time.Hour
		p := tb.start(form{report: func(values map[string]string, _ readthrough.KeyErrors) (map[string]string, error) {
			return values, nil
		}})
		keys := []string{"a", "k", "z"}
		tb.set("perhaps incomplete", map[string]string{"k": "hang"})
		if values, err := p.GetMany(w.Context(), keys); len(values) != 0 || !errors.Is(err, readthrough.ErrLoadTimeout) {
			w.Errorf("got %v, %v", values, err)
		}
		tb.set("new", nil)
		p.wantCount("new", 3, keys)
	})
}

func TestRT8_ANestedAbsenceAffectsOnlyItsOwnKey(t *testing.T) {
	inWorld(t, func(w *world) {
		tb := w.newTable()
		w.cfg.NotFoundTTL = time.Hour
		p, keys := tb.start(forms["KeyErrors"]), []string{"gone", "orphan"}
		tb.set("", map[string]string{"gone": "wrapped absent", "orphan": "nested absent"})
		if values, err := p.GetMany(w.Context(), keys); len(values) != 0 || err != nil {
			w.Errorf("got %v, %v", values, err)
		}
		tb.set("new", nil)
		if values, err := p.GetMany(w.Context(), keys); len(values) != 1 || values["orphan"] != "new" {
			w.Errorf("got %v, %v", values, err)
		}
	})
}

func TestRT8_KeyErrorsOfANestedReadAreNotThoseOfTheOuterLoad(t *testing.T) {
	inWorld(t, func(w *world) {
		tb := w.newTable()
		tb.set("new", map[string]string{"k": "error"})
		inner := tb.start(forms["wrapped KeyErrors"])
		w.cfg.Prefix = "outer/"
		w.cfg.LoadMany = func(ctx context.Context, keys []string) (map[string]string, error) {
			_, err := inner.GetMany(ctx, keys)
			return map[string]string{"a": "incomplete"}, err
		}
		values, err := w.start().GetMany(w.Context(), []string{"a", "k"})
		if _, kept := errors.AsType[readthrough.KeyErrors](err); len(values) != 0 || !errors.Is(err, errOrigin) || !kept {
			w.Errorf("got %v, %v", values, err)
		}
	})
}

func TestRT8_LoadMayPassOnKeyErrors(t *testing.T) {
	inWorld(t, func(w *world) {
		w.cfg.Load = func(context.Context, string) (string, error) {
			return "", readthrough.KeyErrors{"k": readthrough.ErrNotFound}
		}
		p := w.start()
		p.want(readthrough.ErrNotFound, 0)
		if _, err := p.Get(w.Context(), "other"); err == nil || errors.Is(err, readthrough.ErrNotFound) {
			w.Errorf("got %v", err)
		}
	})
}
