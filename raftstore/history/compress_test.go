package history

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/minio/minlz"

	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
)

func newCompressingFixture(t *testing.T) *fixture {
	f := newFixture(t, vfs.NewMem())
	f.compressible = true
	return f
}

// formats returns the format of each frame.
func (f *fixture) formats(frames []byte) (formats []byte) {
	for len(frames) > 0 {
		formats = append(formats, frames[formatAt])
		_, rest, err := cutFrame(frames)
		f.must(err)
		frames = rest
	}
	return formats
}

func (f *fixture) firstFile() []byte {
	f.Sync()
	contents, err := f.dir.readAll(f.dir.name(1, logSuffix))
	f.must(err)
	return contents
}

func TestFramesAreCompressedOnlyIfThatSavesSpace(t *testing.T) {
	f := newFixture(t, vfs.NewMem())
	for i, want := range []byte{compressedFormat, plainFormat} {
		f.compressible = want == compressedFormat
		span := Span{ring, uint64(10 * i), uint64(10*i + 10)}
		f.fill(span, "k")
		if stored := f.formats(f.firstFile()); stored[i] != want {
			t.Errorf("stored the formats %v, want %d last", stored, want)
		}
		page, _, err := f.Export(t.Context(), span)
		f.must(err)
		if sent := f.formats(page); !slices.Equal(sent, []byte{want}) {
			t.Errorf("exported the formats %v, want %d", sent, want)
		}
	}
	f.wantHistory(Span{ring, 0, 20})
}

func TestCompressionIsBoundedByItsRatio(t *testing.T) {
	const plain = 1000 << 10
	f := newCompressingFixture(t)
	f.fill(Span{ring, 0, 1000}, "k")
	f.Sync()
	if size := f.Bytes(); size < plain/maxRatio || size > 2*plain/maxRatio {
		t.Errorf("%d repeated bytes take %d", plain, size)
	}
}

func TestAPageOfCompressedFramesHasTheUsualSizeAndReportsIt(t *testing.T) {
	f := newCompressingFixture(t)
	f.fill(Span{ring, 0, 1000}, "k")
	for _, files := range []string{"open", "rebuilt"} {
		page, err := f.Read(t.Context(), Query{Span: Span{ring, 0, 1000}})
		f.must(err)
		values := len(page.Changes) << 10
		if values > blockBytes+frameBytes || page.Read < values || page.Held < values {
			t.Errorf("with an %s index, a page has %d bytes, and reports %d as read and %d as held", files, values, page.Read, page.Held)
		}
		f.Close()
		f.rewrite(f.dir.name(1, indexSuffix), flipABit)
		f.restart(f.dir.fs)
	}
}

func TestAQuietPrefixSkipsBlocksLateInACompressedFile(t *testing.T) {
	f := newCompressingFixture(t)
	f.add(Span{ring, 0, 80}, puts(Span{ring, 0, 80}, "busy/", blockBytes))
	f.fill(Span{ring, 80, 81}, "quiet/")
	f.add(Span{ring, 81, 160}, puts(Span{ring, 81, 160}, "busy/", blockBytes))
	f.Sync()
	f.must(f.readAll(Query{Span: Span{ring, 0, 160}, Ranges: []Range{{"quiet/", "quiet0"}}}))
	if read := f.Stats().Read; read > blockBytes+frameBytes {
		t.Errorf("read %d bytes for one change", read)
	}
}

func TestRandomValuesAreRarelyTriedAndCompressionResumes(t *testing.T) {
	var c compressor
	finish := func(payload []byte) byte {
		return c.finishFrame(append(beginFrame(nil), payload...), Span{ring, 0, 1})[formatAt]
	}
	random := make([]byte, 4<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random)
	for range 1000 {
		if finish(random) != plainFormat {
			t.Fatal("random bytes were compressed")
		}
	}
	if c.failures > 1000/10 {
		t.Errorf("tried %d of 1000 frames", c.failures)
	}
	for range maxSkipped {
		finish(make([]byte, 4<<10))
	}
	if finish(make([]byte, 4<<10)) != compressedFormat {
		t.Error("compression has not resumed")
	}
}

func TestAMalformedCompressedFrameIsDamage(t *testing.T) {
	change := changes.AppendChange(nil, &state.Change{Kind: state.ChangePut, Version: 1, Key: []byte("k"), Value: make([]byte, 1<<20)})
	block, err := minlz.Encode(nil, change, minlz.LevelFastest)
	if err != nil {
		t.Fatal(err)
	}
	padding := make([]byte, len(change)/maxRatio)
	for name, payload := range map[string][]byte{
		"empty":           nil,
		"not padded":      changes.AppendBytes(nil, block),
		"truncated block": append(changes.AppendBytes(nil, block[:len(block)-1]), padding...),
		"missing block":   binary.AppendUvarint(nil, 100),
		"huge length":     changes.AppendBytes(nil, binary.AppendUvarint(nil, 1<<31)),
	} {
		frame := finishFrame(append(beginFrame(nil), payload...), compressedFormat, Span{ring, 0, 1})
		if _, _, err := cutFrame(frame); !errors.Is(err, errDamaged) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAPayloadAboveTheLargestBlockStaysPlain(t *testing.T) {
	frame := append(beginFrame(nil), make([]byte, minlz.MaxBlockSize+1)...)
	if got, compressed := compressPayload(frame); compressed || len(got) != len(frame) {
		t.Errorf("a frame of %d bytes has %d now", len(frame), len(got))
	}
}
