package bucketformat

import (
	"bytes"
	"testing"
)

func FuzzDecodeImage(f *testing.F) {
	m := &Image{Number: 7, Size: ImageBlockSize + 1, Blocks: []ImageBlock{{Size: 5}, {Size: 9}}}
	end := m.EncodeEnd()
	size := int64(len(ImageMagic) + 5 + 9 + len(end))
	if got, err := DecodeImage(end, size); err != nil || got.Blocks[1].Offset != int64(len(ImageMagic))+5 || got.Number != 7 {
		f.Fatalf("%+v, %v", got, err)
	}
	f.Add(end, size)
	f.Add(end[1:], size)
	f.Fuzz(func(t *testing.T, last []byte, size int64) {
		if m, err := DecodeImage(last, size); err == nil && !bytes.HasSuffix(last, m.EncodeEnd()) {
			t.Errorf("%+v has a second encoding", m)
		}
	})
}
