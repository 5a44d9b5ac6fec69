package bucketformat

import (
	"bytes"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/seal"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func compressor(t testing.TB) *Compressor {
	t.Helper()
	c, err := NewCompressor()
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// example is a batch with an entry of every kind, and its pack.
func example(t testing.TB) (*Batch, []byte) {
	t.Helper()
	text := bytes.Repeat([]byte("stardust "), 100)
	random := noise.Bytes(1, 300)
	var pack PackBuilder
	c := compressor(t)
	b := &Batch{
		Identity: Identity{1, 2, 3}, Number: 2, Previous: digest.Of([]byte("one")),
		Writer: Nonce{4}, Nonce: Nonce{5}, Time: time.Unix(0, 1_700_000_000_000_000_000).UTC(),
		Before:    replica.Position{Transaction: 7, Chunk: 3, Payload: 2},
		After:     replica.Position{Transaction: 9, Chunk: 6, Payload: 4},
		Locations: []Location{pack.Add(digest.Of(text), text, c), pack.Add(digest.Of(random), random, c)},
		Rows: replica.Rows{
			Chunks: []replica.Chunk{{Row: 4, Digest: digest.Of(text), Size: 900}, {Row: 6, Digest: digest.Of(random), Size: 300}},
			Payloads: []replica.Payload{
				{Row: 3, Digest: digest.Of(nil)},
				{Row: 4, Digest: digest.Of([]byte("both")), Size: 1200, Entries: []replica.ChunkRef{{Chunk: 4, Size: 900}, {Chunk: 6, Size: 300}}},
			},
			Records: []replica.Record{{ID: 9, Bytes: catalog.AppendRecord(nil, &catalog.Transaction{
				ID: 9, Time: time.Unix(1_700_000_000, 0).UTC(),
				Facts: []catalog.Fact{catalog.IntFact(8, catalog.AttributeParent, 0), catalog.TextFact(8, catalog.AttributeName, "a")},
			})}},
		},
	}
	b.Tip = Tip{Record: RecordDigest(b.Rows.Records[0].Bytes), Chunk: digest.Of(random), Payload: digest.Of([]byte("both"))}
	bytes := pack.Finish()
	b.Packs = []PackRef{{PackName{9}, int64(len(bytes))}}
	return b, bytes
}

// golden compares bytes with those in testdata, which define the format.
func golden(t *testing.T, name string, got []byte) {
	t.Helper()
	path := filepath.Join("testdata", name+".hex")
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v; it should have %x", err, got)
	}
	decoded, err := hex.DecodeString(string(bytes.Join(bytes.Fields(want), nil)))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(decoded, got) {
		t.Errorf("%s is the format and says\n%x\ngot\n%x", path, decoded, got)
	}
}

func TestTheBytesOfABatchNeverChange(t *testing.T) {
	b, _ := example(t)
	// The output of a particular compression library version is not part of the format.
	b.Locations = []Location{{0, 4, 50, Zstd}, {0, 54, 300, Raw}}
	b.Packs[0].Size = 500
	encoded := b.Encode()
	golden(t, "batch", encoded)
	decoded, err := Decode(encoded)
	if err != nil {
		t.Fatal(err)
	}
	if again := decoded.Encode(); !bytes.Equal(again, encoded) {
		t.Errorf("decoded and encoded again:\n%x\nwas\n%x", again, encoded)
	}
}

// TestABatchCanHaveItsPackWithIt checks that a batch and its pack can share one object,
// and that nothing else is mistaken for such an object.
func TestABatchCanHaveItsPackWithIt(t *testing.T) {
	b, _ := example(t)
	var pack PackBuilder
	b.Locations = []Location{pack.Add(digest.Of([]byte("abc")), []byte("abc"), compressor(t))}
	b.Rows.Chunks = []replica.Chunk{{Row: 4, Digest: digest.Of([]byte("abc")), Size: 3}}
	b.Rows.Payloads = nil
	b.EmbeddedPack = pack.Finish()
	b.Packs = []PackRef{{EmbeddedPackName(b.Number), int64(len(b.EmbeddedPack))}}
	object := b.Encode()
	golden(t, "batch-with-pack", object)
	decoded, err := Decode(object)
	if err != nil || !bytes.Equal(decoded.EmbeddedPack, b.EmbeddedPack) || !bytes.Equal(decoded.Encode(), object) {
		t.Fatalf("%+v, %v", decoded, err)
	}
	alone := *b
	alone.EmbeddedPack = nil
	if BatchDigest(object) != BatchDigest(alone.Encode()) {
		t.Error("the batch has another digest without its pack")
	}
	own := b.Packs[0]
	for name, change := range map[string]func(){
		"no pack":              func() { b.EmbeddedPack = nil },
		"another size":         func() { b.Packs[0].Size++ },
		"another batch's":      func() { b.Packs[0].Name = EmbeddedPackName(b.Number + 1) },
		"a pack of no name":    func() { b.Packs[0].Name = PackName{1} },
		"the second of packs":  func() { b.Packs = []PackRef{{PackName{1}, 100}, own} },
		"an object of its own": func() { b.EmbeddedPack, b.Packs[0].Name = nil, EmbeddedPackName(1) },
	} {
		before := *b
		b.Packs = []PackRef{own}
		change()
		if _, err := Decode(b.Encode()); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
		*b = before
	}
}

// TestTheBytesOfAHorizonNeverChange uses an otherwise empty batch, like those GC writes.
func TestTheBytesOfAHorizonNeverChange(t *testing.T) {
	b, _ := example(t)
	b.Packs, b.Locations, b.Rows, b.Before, b.Horizon = nil, nil, replica.Rows{}, b.After, 1_700_000_000_123
	encoded := b.Encode()
	golden(t, "horizon", encoded)
	decoded, err := Decode(encoded)
	if err != nil || decoded.Horizon != b.Horizon || !bytes.Equal(decoded.Encode(), encoded) {
		t.Errorf("%+v, %v", decoded, err)
	}
	b.Horizon = 1 << 48
	if _, err := Decode(b.Encode()); !errors.Is(err, ErrCorrupt) {
		t.Errorf("later than any name: %v", err)
	}
}

func TestTheBytesOfAGenesisNeverChange(t *testing.T) {
	for name, g := range map[string]Genesis{
		"genesis":           {Identity: Identity{0xab, 0xcd}},
		"genesis-encrypted": {Identity: Identity{0xab, 0xcd}, Key: KeyName{0x12, 0x34}},
	} {
		golden(t, name, g.Encode())
		if got, err := DecodeGenesis(g.Encode()); err != nil || got != g {
			t.Errorf("%v, %v", got, err)
		}
	}
}

// TestTheBytesOfAKeyNeverChange excludes the bytes of the slot, which belong to package seal.
func TestTheBytesOfAKeyNeverChange(t *testing.T) {
	slot, err := seal.NewPassphraseSlot(seal.Key{1}, "golden", "", seal.Cost{Passes: 1, Memory: 64, Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	slot.Number = 3
	encoded := EncodeKey(&slot)
	if want := append([]byte("SDk\x01"), slot.Encode()...); !bytes.Equal(encoded, want) {
		t.Errorf("%x, want %x", encoded, want)
	}
	if got, err := DecodeKey(encoded); err != nil || got != slot {
		t.Errorf("%+v, %v", got, err)
	}
	for name, c := range map[string]struct {
		bytes []byte
		err   error
	}{
		"nothing":       {nil, ErrCorrupt},
		"another magic": {append([]byte("SDp\x01"), slot.Encode()...), ErrCorrupt},
		"a newer one":   {append([]byte("SDk\x02"), slot.Encode()...), ErrNewer},
		"cut":           {encoded[:len(encoded)-1], ErrCorrupt},
		"no key":        {append([]byte("SDk\x01"), make([]byte, seal.SlotSize)...), ErrCorrupt},
	} {
		if _, err := DecodeKey(c.bytes); !errors.Is(err, c.err) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestAPackOfRawChunksNeverChanges omits compression, whose output may differ between
// library versions.
func TestAPackOfRawChunksNeverChanges(t *testing.T) {
	var pack PackBuilder
	pack.Add(digest.Of([]byte("abc")), []byte("abc"), compressor(t))
	golden(t, "pack", pack.Finish())
}

func TestAPackGivesItsChunksBack(t *testing.T) {
	b, pack := example(t)
	listed, err := DecodePack(pack)
	if err != nil {
		t.Fatal(err)
	}
	if len(listed) != len(b.Rows.Chunks) || b.Locations[0].Codec != Zstd || b.Locations[1].Codec != Raw {
		t.Fatalf("%+v, %+v", listed, b.Locations)
	}
	c := compressor(t)
	for i, l := range listed {
		if l.Location != b.Locations[i] || l.Digest != b.Rows.Chunks[i].Digest {
			t.Errorf("chunk %d: the footer says %+v, the batch %+v", i, l.Location, b.Locations[i])
		}
		data, err := c.Decompress(nil, pack[l.Location.Offset:l.Location.Offset+l.Location.StoredSize], l.Location.Codec, l.Size)
		if err != nil || digest.Of(data) != l.Digest {
			t.Errorf("chunk %d: %v", i, err)
		}
	}
}

// TestEveryFlippedBitIsNoticed flips each bit of each object.
func TestEveryFlippedBitIsNoticed(t *testing.T) {
	b, pack := example(t)
	for name, object := range map[string]struct {
		bytes  []byte
		decode func([]byte) error
	}{
		"batch":   {b.Encode(), func(b []byte) error { _, err := Decode(b); return err }},
		"pack":    {pack, func(b []byte) error { _, err := DecodePack(b); return err }},
		"genesis": {Genesis{Identity: Identity{1}}.Encode(), func(b []byte) error { g, err := DecodeGenesis(b); return other(g, err) }},
	} {
		for i := range 8 * len(object.bytes) {
			flipped := bytes.Clone(object.bytes)
			flipped[i/8] ^= 1 << (i % 8)
			if err := object.decode(flipped); !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrNewer) {
				t.Errorf("%s: bit %d flipped: %v", name, i, err)
			}
		}
		for n := range len(object.bytes) {
			if err := object.decode(object.bytes[:n]); !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrNewer) {
				t.Errorf("%s cut after %d bytes: %v", name, n, err)
			}
		}
	}
}

// other counts a genesis with a different identity as detected: anyone who has seen the
// database knows its identity.
func other(g Genesis, err error) error {
	if err == nil && g.Identity != (Identity{1}) {
		return ErrCorrupt
	}
	return err
}

func FuzzDecode(f *testing.F) {
	b, pack := example(f)
	f.Add(b.Encode())
	b.EmbeddedPack, b.Packs[0].Name = pack, EmbeddedPackName(b.Number)
	f.Add(b.Encode())
	f.Fuzz(func(t *testing.T, in []byte) {
		// A valid checksum lets the fuzzer get further.
		if _, b, err := splitEmbeddedPack(in); err == nil && len(b) > 32 {
			sum := digest.Of(b[:len(b)-32])
			copy(b[len(b)-32:], sum[:])
		}
		decoded, err := Decode(in)
		if err == nil && !bytes.Equal(decoded.Encode(), in) {
			t.Errorf("%x becomes %x", in, decoded.Encode())
		}
	})
}

// TestABundleGivesItsBatchesBack checks that batches round-trip byte for byte and that
// truncated or altered data is never returned.
func TestABundleGivesItsBatchesBack(t *testing.T) {
	b, _ := example(t)
	u := &Bundle{Identity: b.Identity, First: 2, Batches: [][]byte{b.Encode(), []byte("another"), bytes.Repeat([]byte("long "), 5000)}}
	encoded, err := u.Encode()
	if err != nil {
		t.Fatal(err)
	}
	got, err := DecodeBundle(encoded)
	if err != nil || got.Identity != u.Identity || got.First != u.First || len(got.Batches) != len(u.Batches) {
		t.Fatalf("%+v, %v", got, err)
	}
	same := func(got *Bundle) bool {
		for i, b := range u.Batches {
			if !bytes.Equal(got.Batches[i], b) {
				return false
			}
		}
		return got.Identity == u.Identity && got.First == u.First
	}
	if !same(got) {
		t.Error("other batches")
	}
	for n := range encoded {
		if _, err := DecodeBundle(encoded[:n]); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("cut after %d bytes: %v", n, err)
		}
		// A flipped bit that the frame's checksum misses must be in the header.
		flipped := bytes.Clone(encoded)
		flipped[n] ^= 4
		if got, err := DecodeBundle(flipped); err == nil && same(got) {
			t.Errorf("byte %d altered: nothing is noticed", n)
		}
	}
	golden(t, "bundle", encoded[:bundleHeaderSize]) // the rest varies by library version
	large := &Bundle{First: 1, Batches: [][]byte{make([]byte, MaxBundleSize)}}
	if encoded, err = large.Encode(); err != nil {
		t.Fatal(err)
	}
	if _, err := DecodeBundle(encoded); !errors.Is(err, ErrCorrupt) {
		t.Errorf("of more than a bundle can have: %v", err)
	}
}

func FuzzDecodeBundle(f *testing.F) {
	b, _ := example(f)
	encoded, err := (&Bundle{Identity: b.Identity, First: 2, Batches: [][]byte{b.Encode(), b.Encode()}}).Encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(encoded)
	f.Fuzz(func(t *testing.T, in []byte) {
		u, err := DecodeBundle(in)
		if err != nil {
			return
		}
		again, err := u.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := DecodeBundle(again); err != nil || len(got.Batches) != len(u.Batches) {
			t.Errorf("%d batches, again %v", len(u.Batches), err)
		}
	})
}

func FuzzDecodePack(f *testing.F) {
	_, pack := example(f)
	f.Add(pack)
	c := compressor(f)
	f.Fuzz(func(t *testing.T, in []byte) {
		listed, err := DecodePack(in)
		if err != nil {
			return
		}
		for _, l := range listed {
			data, err := c.Decompress(nil, in[l.Location.Offset:l.Location.Offset+l.Location.StoredSize], l.Location.Codec, l.Size)
			if err == nil && int64(len(data)) != l.Size {
				t.Errorf("%+v has %d bytes", l, len(data))
			}
		}
	})
}

func FuzzDecodeGenesis(f *testing.F) {
	f.Add(Genesis{}.Encode())
	f.Add(Genesis{Key: KeyName{1}}.Encode())
	f.Fuzz(func(t *testing.T, in []byte) {
		if g, err := DecodeGenesis(in); err == nil && !bytes.Equal(g.Encode(), in) {
			t.Errorf("%q", in)
		}
	})
}
