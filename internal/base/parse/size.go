package parse

import (
	"errors"
	"strings"
)

// Kilo is what a K alone stands for, and with it M, G, T, P and E.
type Kilo int64

// The two meanings of K. KB is always 1000 bytes, and KiB always 1024.
const (
	Decimal Kilo = 1000
	Binary  Kilo = 1024
)

var errSize = errors.New("is not a size such as 10GiB, 1.5GB or 4096")

// Size reads a number of bytes such as 4096, 1.5GB, 1,5 G or 10 GiB, in upper or lower case.
// It is not negative; a fraction of a byte that a unit leaves is dropped.
func Size(text string, kilo Kilo) (int64, error) {
	if len(text) > longestValue {
		return 0, errTooLong
	}
	digits, name := cutNumeral(tidy(text))
	unit := sizeUnit(strings.ToLower(name), kilo)
	switch {
	case digits == "" || unit == 0:
		return 0, errSize
	case unit == 1:
		return count(digits)
	}
	value, err := number(digits)
	if err != nil {
		return 0, err
	}
	return scale(value, unit)
}

// sizeUnit returns the bytes of a unit, or zero if there is none of that name.
func sizeUnit(name string, kilo Kilo) int64 {
	word := strings.TrimSuffix(name, "s")
	if name == "" || name == "b" || word == "byte" {
		return 1
	}
	alone, decimal, binary := int64(1), int64(1), int64(1)
	for _, prefix := range []string{"kilo", "mega", "giga", "tera", "peta", "exa"} {
		alone, decimal, binary = alone*int64(kilo), decimal*int64(Decimal), binary*int64(Binary)
		switch letter := prefix[:1]; {
		case name == letter:
			return alone
		case name == letter+"b", word == prefix+"byte":
			return decimal
		case name == letter+"i", name == letter+"ib", word == prefix[:2]+"bibyte":
			return binary
		}
	}
	return 0
}
