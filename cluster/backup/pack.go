package backup

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"

	"filippo.io/age"
	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/collection"
)

const (
	// PackBytes is about how much of keys and values goes into a pack.
	PackBytes = 4 << 20
	// largestPack is how many times as much it may be, and one value more.
	largestPack = 4
)

// Packer makes packs of records.
type Packer struct {
	size int // of a pack, about
	Key  Recipients
	Salt string
	raw  bytes.Buffer
	of   hash.Hash // see Pack.Of
	Pack Pack      // without name and length
	page uint64    // the last record's number within its collection
}

func NewPacker(size int, key Recipients) *Packer {
	return &Packer{size: size, Key: key, of: sha256.New()}
}

// Add reports whether the pack ends with this record: by its key, so that the next backup cuts where this
// one did, whatever was written in between.
func (p *Packer) Add(r *adminv1.CutRecord) (ends bool, err error) {
	if _, err := protodelim.MarshalTo(&p.raw, r); err != nil {
		return false, fmt.Errorf("pack a record: %w", err)
	}
	var head [20]byte
	binary.BigEndian.PutUint32(head[:], uint32(len(r.GetKey())))
	binary.BigEndian.PutUint64(head[4:], r.GetVersion())
	binary.BigEndian.PutUint64(head[12:], r.GetExpires())
	p.of.Write(head[:]) // a hash's Write does not fail
	p.of.Write(r.GetKey())
	size := len(r.GetKey()) + len(r.GetValue())
	if p.page++; !IsLaterPage(r) {
		p.page = 0
	}
	identity := r.GetKey()
	if r.GetPage() { // all pages have the same key and version, and one must not be reused for another
		identity = fmt.Appendf(nil, "%s %d %d", identity, p.page, size)
		p.of.Write(identity)
	}
	if r.GetPage() && IsNamespace(r.GetKey()) {
		if err := p.noteNames(r.GetValue()); err != nil {
			return false, fmt.Errorf("pack a page of a namespace: %w", err)
		}
	}
	p.Pack.Records++
	p.Pack.Data += int64(size)
	return p.raw.Len() >= largestPack*p.size || xxhash.Sum64(identity)%uint64(max(1, p.size/max(1, size))) == 0, nil
}

// noteNames tells a page of a namespace from an earlier one. A purge moves records to other pages, and does
// not change the version.
func (p *Packer) noteNames(encoded []byte) error {
	page, err := collection.DecodePatch(encoded)
	for _, e := range page.Elements {
		p.of.Write(binary.AppendUvarint(nil, uint64(len(e.Name))))
		p.of.Write(e.Name)
	}
	return err
}

func IsLaterPage(r *adminv1.CutRecord) bool {
	return r.GetPage() && !collection.PatchReplaces(r.GetValue())
}

// End returns the pack, and begins another one. known says whether there is one with the same records
// already.
func (p *Packer) End(z *zstd.Encoder, known func(of string) (Pack, bool)) (done Pack, data []byte, err error) {
	done = p.Pack
	if p.Key.Encrypts() || p.Salt != "" {
		done.Of = hex.EncodeToString(p.of.Sum(nil))
		if same, found := known(done.Of); found {
			p.reset()
			done.SHA256, done.Bytes = same.SHA256, same.Bytes
			return done, nil, nil
		}
	}
	data, err = p.Key.Seal(Salted(z.EncodeAll(p.raw.Bytes(), nil), p.Salt))
	done.SHA256, done.Bytes = Checksum(data), int64(len(data))
	p.reset()
	return done, data, err
}

// Reproduce returns the present pack without its salt. It returns nil for an encrypted one, whose bytes
// never repeat.
func (p *Packer) Reproduce(z *zstd.Encoder) []byte {
	if p.Key.Encrypts() {
		return nil
	}
	return z.EncodeAll(p.raw.Bytes(), nil)
}

// Salted appends a frame that zstd skips, unless salt is empty. Each backup has its own salt, so the
// name of a removed pack never returns, and a delete that arrives late cannot hit a new pack (BS2).
func Salted(compressed []byte, salt string) []byte {
	if salt == "" {
		return compressed
	}
	return append(binary.LittleEndian.AppendUint32(append(compressed, SkippedFrame[:4]...), uint32(len(salt))), salt...)
}

func (p *Packer) reset() {
	p.raw.Reset()
	p.of.Reset()
	p.Pack = Pack{}
}

// NewEncoder always makes the same of the same.
func NewEncoder() (*zstd.Encoder, error) { return zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1)) }

// mostRecord bounds a record that is read back: keys and values have limits far below.
const mostRecord = 64 << 20

// ReadPack calls fn for each message of a pack, which is encrypted if there is a key for it.
func ReadPack[T any, M interface {
	*T
	proto.Message
}](ctx context.Context, from locations.Storage, keys Keys, p *Pack, toKey string, fn func(M) error) error {
	data, err := p.Load(ctx, from)
	if err != nil {
		return err
	}
	return DecodePack(data, keys, p, toKey, fn)
}

func DecodePack[T any, M interface {
	*T
	proto.Message
}](data []byte, keys Keys, p *Pack, toKey string, fn func(M) error) (err error) {
	packed := io.Reader(bytes.NewReader(data))
	if toKey != "" {
		if packed, err = age.Decrypt(packed, keys...); err != nil {
			return fmt.Errorf("%s: %w", p.Name(), err)
		}
	}
	z, err := zstd.NewReader(packed, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(locations.MaxWindowBytes))
	if err != nil {
		return err
	}
	defer z.Close()
	raw := &io.LimitedReader{R: z, N: locations.MaxPackBytes}
	in := bufio.NewReaderSize(raw, 64<<10)
	for records := int64(0); ; records++ {
		message := M(new(T))
		err := protodelim.UnmarshalOptions{MaxSize: mostRecord}.UnmarshalFrom(in, message)
		if raw.N == 0 {
			return &locations.DamagedError{Object: p.Name(), What: fmt.Sprintf("decompresses to more than the limit of %d MiB", locations.MaxPackBytes>>20)}
		}
		if err == nil && records >= p.Records {
			return &locations.DamagedError{Object: p.Name(), What: fmt.Sprintf("has more than the expected %d records", p.Records)}
		}
		if errors.Is(err, io.EOF) && records == p.Records {
			return nil
		}
		if err != nil {
			return &locations.DamagedError{Object: p.Name(), What: fmt.Sprintf("cannot be read after %d of %d records: %v", records, p.Records, err)}
		}
		if err := fn(message); err != nil {
			return err
		}
	}
}

// SkippedFrame is an empty frame that zstd passes over. It gives a pack another name.
const SkippedFrame = "\x50\x2a\x4d\x18\x00\x00\x00\x00"
