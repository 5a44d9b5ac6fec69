package parse

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

// encodings returns a text in UTF-8, and in both orders of UTF-16 and UTF-32.
func encodings(text string) [][]byte {
	all := [][]byte{[]byte(text)}
	for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
		var narrow, wide []byte
		for _, unit := range utf16.Encode([]rune(text)) {
			narrow = order.AppendUint16(narrow, unit)
		}
		for _, c := range text {
			wide = order.AppendUint32(wide, uint32(c))
		}
		all = append(all, narrow, wide)
	}
	return all
}

func TestEveryEncodingGivesTheSameText(t *testing.T) {
	random := rand.New(rand.NewPCG(5, 5))
	for range 300 {
		text := []rune{pick(random, 'a', '#', 'ä')}
		for range random.IntN(12) {
			text = append(text, pick(random, 'x', ' ', '\n', '\r', 'ß', '上', 'Ā', '😀', '\ufffd'))
		}
		for _, data := range encodings(pick(random, "", ByteOrderMark, ByteOrderMark+ByteOrderMark) + string(text)) {
			if got, err := Text(data); string(got) != string(text) || err != nil {
				t.Fatalf("% x is %q, %v; want %q", data, got, err, string(text))
			}
		}
	}
}

func TestDamagedUTF16IsRefused(t *testing.T) {
	for _, data := range []string{"\xff\xfea", "\xff\xfe\x00\xd8", "\xff\xfe\x00\xd8a\x00", "\xff\xfe\x00\x00\x00\x00\x11\x00"} {
		if got, err := Text([]byte(data)); err == nil {
			t.Errorf("% x was read as %q", data, got)
		}
	}
}

func TestLines(t *testing.T) {
	want := []string{"a", "", "b"}
	for _, end := range []string{"\n", "\r\n", "\r"} {
		for _, text := range []string{strings.Join(want, end), strings.Join(want, end) + end} {
			if got := Lines(text); !slices.Equal(got, want) {
				t.Errorf("%q has the lines %q", text, got)
			}
		}
	}
}

func FuzzText(f *testing.F) {
	for _, seed := range encodings(ByteOrderMark + "a😀\r\n") {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := Text(data)
		if err == nil && !utf8.Valid(text) && !bytes.HasSuffix(data, text) {
			t.Errorf("% x was decoded to % x", data, text)
		}
		if utf8.Valid(data) && !bytes.Contains(data, []byte{0}) && string(text) != strings.TrimLeft(string(data), ByteOrderMark) {
			t.Errorf("%q became %q, %v", data, text, err)
		}
	})
}
