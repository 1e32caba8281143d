package program

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/tests/soak/clientdiff/plan"
)

// output is the key to which an Update writes the number of its run.
const output = "out"

func (r *run) view(ctx context.Context) error {
	notBefore := time.Now()
	return r.kv.View(ctx, func(tx *client.Tx) error { return r.body(tx, &notBefore) })
}

func (r *run) update(ctx context.Context) error {
	notBefore := time.Now()
	runs := 0
	err := r.kv.Update(ctx, func(tx *client.Tx) error {
		runs++
		if err := r.body(tx, &notBefore); err != nil {
			return err
		}
		tx.Put(output, []byte(strconv.Itoa(runs)))
		return nil
	})
	if err != nil {
		return err
	}
	// This get is no part of the call, so it has its own time.
	check, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	item, err := r.kv.Get(check, output)
	if err != nil || string(item.Value) != strconv.Itoa(runs) {
		r.complain("run %d has committed, but its key is %q: %v", runs, item.Value, err)
	}
	return nil
}

// body is one run. The last run shows a moment after the end of the run before it. Only a client that
// promises one moment to every run is blamed for the earlier ones.
func (r *run) body(tx *client.Tx, notBefore *time.Time) error {
	defer func() { *notBefore = time.Now() }()
	earlier := r.wrong
	r.begin(r.oldest)
	if r.world.OneMoment {
		r.wrong = earlier
	}
	time.Sleep(r.WorkFirst)
	for _, step := range r.Steps {
		served, err := r.read(tx, step, *notBefore)
		if err != nil {
			return err
		}
		r.step(served)
		if step.Read != plan.GetEachBusy {
			time.Sleep(step.Work)
		}
	}
	return nil
}

// getBusy gets keys one by one, and works for so long in all.
func (r *run) getBusy(tx *client.Tx, keys []string, work time.Duration) (served client.Served, _ error) {
	for _, key := range keys {
		item, err := tx.Get(key)
		if err != nil {
			return served, err
		}
		r.checkBusy(item, true)
		served = item.Served
		time.Sleep(work / time.Duration(len(keys)))
	}
	return served, nil
}

func (r *run) read(tx *client.Tx, step plan.Step, notBefore time.Time) (served client.Served, _ error) {
	switch step.Read {
	case plan.GetBusy:
		return r.getBusy(tx, r.busy[:1], 0)
	case plan.GetEachBusy:
		return r.getBusy(tx, r.busy, step.Work)
	case plan.GetManyBusy:
		results, err := tx.GetMany(r.busy...)
		if err != nil {
			return served, err
		}
		for _, result := range results {
			r.checkBusy(result.Item, true)
			served = result.Item.Served
		}
		return served, nil
	case plan.GetQuiet:
		index := 1
		for slices.Contains(r.busy, plan.Key(index)) {
			index++
		}
		item, err := tx.Get(plan.Key(index))
		if err == nil {
			r.checkItem(item, index, true)
		}
		return item.Served, err
	case plan.GetSession:
		return r.readSession(tx, notBefore)
	}
	items := 0
	for item, err := range tx.Scan(client.Prefix(plan.Prefix)) {
		if err != nil {
			return served, err
		}
		r.checkItem(item, items, true)
		served = item.Served
		items++
	}
	if items != r.Keys {
		r.complain("the scan has ended after %d of %d keys", items, r.Keys)
	}
	return served, nil
}

// readSession adds nothing to the result, since clients may need different numbers of runs.
func (r *run) readSession(tx *client.Tx, notBefore time.Time) (client.Served, error) {
	item, err := tx.Get(plan.Session)
	if errors.Is(err, client.ErrNotFound) {
		if early := time.Until(r.world.Start.Add(r.SessionExpiry)); early > 0 {
			r.complain("the session is gone %v before its expiration time", early)
		}
		return item.Served, nil
	}
	if late := notBefore.Sub(r.world.SessionExpired); err == nil && late > 0 {
		r.complain("got the session, which had expired %v before the previous run ended", late)
	}
	return item.Served, err
}
