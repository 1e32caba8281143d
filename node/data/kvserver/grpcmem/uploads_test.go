package grpcmem

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"golang.org/x/net/http2"

	"github.com/ringfort/ringfort/internal/clientmem"
)

func newUploads() *uploads {
	u := &uploads{pool: clientmem.NewPool(1<<20, nil), streams: make(map[uint32]upload)}
	u.init(u.pool, nil)
	return u
}

func (u *uploads) incomplete() (bytes int) {
	for _, m := range u.streams {
		bytes += m.charged
	}
	return bytes
}

// message returns a prefix that announces size bytes, and some of them.
func message(size, sent int) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(size)), bytes.Repeat([]byte{0xff}, sent)...)
}

func TestIncompleteMessagesAreFoundHoweverTheBytesAreDivided(t *testing.T) {
	for _, chunk := range []int{1, 2, 7, 9, 10, 1000, 1 << 20} {
		u, in, out := newUploads(), frameScanner{skip: prefaceBytes}, frameScanner{}
		wire := bytes.NewBufferString(http2.ClientPreface)
		f := http2.NewFramer(wire, nil)
		open := func(stream uint32) error {
			return f.WriteHeaders(http2.HeadersFrameParam{StreamID: stream, BlockFragment: []byte("x"), EndHeaders: true})
		}
		for i, step := range []struct {
			write      func() error
			fromServer bool
			want       int
		}{
			{func() error { return f.WriteSettings() }, false, 0},
			{func() error { return open(1) }, false, 0},
			{func() error { return open(3) }, false, 0},
			{func() error {
				return f.WriteData(1, false, slices.Concat(message(0, 0), message(10, 10), message(100, 20)))
			}, false, 25},
			{func() error { return f.WritePing(true, [8]byte{}) }, false, 25},
			{func() error { return f.WriteDataPadded(3, false, message(50_000, 30_000), make([]byte, 200)) }, false, 30_030},
			{func() error { return f.WriteDataPadded(1, false, make([]byte, 80), []byte{}) }, false, 30_005},
			{func() error { return f.WriteRSTStream(3, http2.ErrCodeNo) }, true, 0},
			{func() error { return f.WriteData(3, false, message(500, 50)) }, false, 0}, // it crossed the reset
			{func() error { return f.WriteData(1, false, message(500, 50)) }, false, 55},
			{func() error { return f.WriteData(1, true, nil) }, false, 0},
		} {
			if err := step.write(); err != nil {
				t.Fatal(err)
			}
			for p := range slices.Chunk(wire.Bytes(), chunk) {
				if step.fromServer {
					out.scan(p, replies{u})
				} else {
					in.scan(p, u)
				}
			}
			if wire.Reset(); u.incomplete() != step.want || (u.pool.InUse() > 0) != (step.want > clientmem.Allowance) {
				t.Fatalf("chunks of %d, step %d: %d bytes are incomplete and %d charged, want %d", chunk, i, u.incomplete(), u.pool.InUse(), step.want)
			}
		}
		if len(u.streams) != 0 {
			t.Errorf("chunks of %d: streams are left: %v", chunk, u.streams)
		}
	}
}

// The scanner sees a client's bytes before gRPC has checked them.
func FuzzUploads(f *testing.F) {
	headers := []byte{0, 0, 0, headersFrame, 0, 0, 0, 0, 1}
	f.Add(slices.Concat(headers, []byte{0, 0, 9, dataFrame, paddedFlag, 0, 0, 0, 1, 200}, message(1<<19, 3)), uint8(3))
	f.Add(slices.Concat(headers, []byte{0, 0, 8, dataFrame, 0, 0, 0, 0, 1}, message(1<<19, 3)), uint8(0))
	f.Fuzz(func(t *testing.T, wire []byte, chunk uint8) {
		u, in := newUploads(), frameScanner{}
		for p := range slices.Chunk(wire, int(chunk)+1) {
			in.scan(p, u)
			u.admit()
		}
		for stream := range u.streams {
			u.ended(stream)
		}
		if u.pool.InUse() != 0 || !u.admit() {
			t.Errorf("%d bytes are left", u.pool.InUse())
		}
	})
}
