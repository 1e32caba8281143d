package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"sync/atomic"

	"github.com/ringfort/ringfort/internal/workload"
)

const (
	dataPrefix = "obj/"
	loadBatch  = 100
)

// largeShape is that of loads and requests.
var largeShape = shape{32, 32}

// dataset is objects with random names and ten keys each. All systems get the same keys and values in
// the same random order, so the keys of an object are not written together.
type dataset struct {
	keys, valueSize int
	seed            uint64
	tagged          bool  // an object's name is a hash tag
	order           []int // of the key numbers
}

func newDataset(keys, valueSize int, seed uint64) dataset {
	return dataset{keys: keys, valueSize: valueSize, seed: seed, order: rand.New(rand.NewPCG(seed, 0)).Perm(keys)}
}

// object returns the prefix that key number i shares with nine others.
func (d dataset) object(i int) string {
	format, random := dataPrefix+"%016x%08x/", rand.NewPCG(d.seed, uint64(i/listedKeys))
	if d.tagged {
		format = dataPrefix + "{%016x%08x}/"
	}
	return fmt.Sprintf(format, random.Uint64(), uint32(random.Uint64()))
}

func (d dataset) key(i int) string { return d.object(i) + string(rune('0'+i%listedKeys)) }

func (d dataset) recordBytes() int { return len(d.key(0)) + d.valueSize }

func (d dataset) batch(n int) (keys []string, values [][]byte) {
	random := workload.NewValues(d.seed, n)
	for _, i := range d.order[n*loadBatch:][:loadBatch] {
		keys, values = append(keys, d.key(i)), append(values, random.Fill(make([]byte, d.valueSize)))
	}
	return keys, values
}

func (d dataset) load(ctx context.Context, to system) error {
	var taken atomic.Int64
	return each(ctx, largeShape.clients, func(ctx context.Context, _ int) error {
		s, err := to.connect(ctx)
		if err != nil {
			return err
		}
		defer s.close()
		for n := int(taken.Add(1)); n <= d.keys/loadBatch && err == nil; n = int(taken.Add(1)) {
			keys, values := d.batch(n - 1)
			err = putBatch(ctx, s, keys, values)
		}
		return err
	})
}

func (d dataset) get(ctx context.Context, c caller) error {
	_, i := c.ops.Next()
	return c.store.get(ctx, d.key(i))
}

func (d dataset) put(ctx context.Context, c caller) error {
	_, i := c.ops.Next()
	return c.store.put(ctx, d.key(i), c.values.Fill(c.value))
}

func (d dataset) list(ctx context.Context, c caller) error {
	_, i := c.ops.Next()
	prefix := d.object(i)
	keys, err := c.store.(lister).list(ctx, prefix, 0)
	if err == nil && (len(keys) != listedKeys || keys[0] != prefix+"0" || keys[listedKeys-1] != prefix+"9") {
		return fmt.Errorf("listing %s returned %q", prefix, keys)
	}
	return err
}

// writeRecords writes the input of kvctl import.
func (d dataset) writeRecords(to io.Writer) error {
	w := bufio.NewWriterSize(to, 64<<10)
	var encoded []byte
	for n := range d.keys / loadBatch {
		keys, values := d.batch(n)
		for i, key := range keys {
			encoded = base64.StdEncoding.AppendEncode(encoded[:0], values[i])
			if _, err := fmt.Fprintf(w, `{"key":"%s","value_base64":"%s"}`+"\n", key, encoded); err != nil {
				return err
			}
		}
	}
	return w.Flush()
}

// scanCheck counts the records of kvctl scan -o raw, and rejects any that is out of order. It divides
// them by their size, because values contain newlines.
type scanCheck struct {
	keyBytes, valueBytes int
	records              int
	last                 []byte
	pending              bytes.Buffer
}

func (s *scanCheck) Write(p []byte) (int, error) {
	s.pending.Write(p)
	for size := s.keyBytes + s.valueBytes + len("\t\n"); s.pending.Len() >= size; s.records++ {
		record := s.pending.Next(size)
		key := record[:s.keyBytes]
		if bytes.Compare(key, s.last) <= 0 || record[size-1] != '\n' {
			return 0, fmt.Errorf("the scan returned %.60q after the key %q", record, s.last)
		}
		s.last = append(s.last[:0], key...)
	}
	return len(p), nil
}

// exportSum summarizes the output of kvctl export, which is the same for the same data.
type exportSum struct {
	records  int
	checksum uint32
}

func (s *exportSum) Write(p []byte) (int, error) {
	s.records += bytes.Count(p, []byte("\n"))
	s.checksum = crc32.Update(s.checksum, crc32.IEEETable, p)
	return len(p), nil
}

func expectCount(what string, got, want int) error {
	return require(got == want, fmt.Sprintf("%s: %d instead of %d", what, got, want))
}
