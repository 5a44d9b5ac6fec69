package parse

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// ByteOrderMark is the byte order mark that some editors begin a file with, in UTF-8.
const ByteOrderMark = "\ufeff"

var errEncoding = errors.New("looks like UTF-16 or UTF-32 but is damaged; save it as UTF-8")

// Text returns the text of a file in UTF-8, without a byte order mark. It decodes UTF-16 and
// UTF-32, which it knows by their marks or by the zero bytes beside the first character. Other
// bytes are returned as they are, valid or not, and so are line ends. The result may share
// memory with data.
func Text(data []byte) ([]byte, error) {
	width, order := wideEncoding(data)
	if width > 1 {
		var err error
		if data, err = decodeWide(data, width, order); err != nil {
			return nil, err
		}
	}
	for bytes.HasPrefix(data, []byte(ByteOrderMark)) { // each tool that saved the file may have added one
		data = data[len(ByteOrderMark):]
	}
	return data, nil
}

// wideEncoding returns the bytes of a code unit, and their order if they are several.
func wideEncoding(data []byte) (width int, order binary.ByteOrder) {
	begins := func(unit uint32) bool { return unit == 0xfeff || 0 < unit && unit <= 0xff }
	orders := []binary.ByteOrder{binary.LittleEndian, binary.BigEndian}
	for _, order := range orders {
		if len(data) >= 4 && len(data)%4 == 0 && begins(order.Uint32(data)) {
			return 4, order
		}
	}
	for _, order := range orders {
		if len(data) >= 2 && begins(uint32(order.Uint16(data))) {
			return 2, order
		}
	}
	return 1, nil
}

func decodeWide(data []byte, width int, order binary.ByteOrder) ([]byte, error) {
	if len(data)%width != 0 {
		return nil, errEncoding
	}
	text := make([]byte, 0, len(data)/width)
	for ; len(data) > 0; data = data[width:] {
		c := rune(order.Uint16(data))
		if width == 4 {
			c = rune(order.Uint32(data))
		} else if utf16.IsSurrogate(c) && len(data) >= 4 {
			data = data[2:]
			if c = utf16.DecodeRune(c, rune(order.Uint16(data))); c == utf8.RuneError {
				return nil, errEncoding
			}
		}
		if !utf8.ValidRune(c) {
			return nil, errEncoding
		}
		text = utf8.AppendRune(text, c)
	}
	return text, nil
}

// Lines splits a text at LF, CR LF and CR. A line end at the end of the text starts no line.
func Lines(text string) []string {
	text = strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text)
	return strings.Split(strings.TrimSuffix(text, "\n"), "\n")
}
