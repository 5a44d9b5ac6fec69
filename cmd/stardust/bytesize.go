package main

import (
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
)

// byteSize is a flag with a number of bytes, such as 10GiB.
type byteSize int64

// String implements pflag.Value.
func (b *byteSize) String() string {
	if *b == 0 {
		return ""
	}
	return ui.Size(int64(*b))
}

// Set implements pflag.Value.
func (b *byteSize) Set(text string) error {
	n, err := parse.Size(text, parse.Decimal)
	*b = byteSize(n)
	return err
}

// Type implements pflag.Value.
func (b *byteSize) Type() string { return "size" }

// byteRate is a flag with a number of bytes a second, such as 50MiB or 50MiB/s.
type byteRate struct{ *byteSize }

// Set implements pflag.Value.
func (b byteRate) Set(text string) error { return b.byteSize.Set(strings.TrimSuffix(text, "/s")) }

// byteCount is a flag with a size that may also be negative or hexadecimal.
type byteCount int64

// String implements pflag.Value.
func (b *byteCount) String() string { return strconv.FormatInt(int64(*b), 10) }

// Set implements pflag.Value.
func (b *byteCount) Set(text string) error {
	n, err := parse.Integer(text)
	if err != nil {
		n, err = parse.Size(text, parse.Decimal)
	}
	*b = byteCount(n)
	return err
}

// Type implements pflag.Value.
func (b *byteCount) Type() string { return "size" }
