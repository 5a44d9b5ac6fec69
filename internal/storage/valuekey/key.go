// Package valuekey gives every JSON value a key: a string of bytes that sorts as the value does. Queries compare
// keys, and the catalog's index of terms stores them.
//
// A key begins with one letter for the value's class. The classes sort in this order:
//
//	negative numbers, zero, positive numbers, text, false, true, null, arrays, objects
//
// A text's key continues with the text's bytes. A number is written as 0.DIGITS times a power of ten, where DIGITS
// neither begins nor ends with a zero. Its key continues with the exponent and DIGITS. So 1, 1.0 and 10e-1 have one
// key, and no digit is lost. For a negative number both parts are inverted. All arrays share one key, and so do all
// objects.
package valuekey

import (
	"encoding/binary"
	"strconv"
	"strings"
)

// The first letters of keys. The index stores them, so they must never change.
const (
	classNegative = "a"
	classZero     = "b"
	classPositive = "c"
	classText     = "d"
	classFalse    = "e"
	classTrue     = "f"
	classNull     = "g"
	classArray    = "i"
	classObject   = "j"
	classEnd      = "k" // sorts after every key
)

// The keys of all values other than numbers and text.
const (
	False  = classFalse
	True   = classTrue
	Null   = classNull
	Array  = classArray  // of every array
	Object = classObject // of every object
)

// Text returns the text whose key this is, and whether it is the key of a text.
func Text(key string) (string, bool) { return strings.CutPrefix(key, classText) }

// OfText returns the key of a text.
func OfText(text string) string { return classText + text }

// OfNumber returns the key of a JSON number. An exponent of more than 14 digits is clamped.
func OfNumber(literal string) string {
	magnitude, isNegative := strings.CutPrefix(literal, "-")
	mantissa, power, hasPower := strings.Cut(strings.ToLower(magnitude), "e")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	exponent := int64(len(digits) - len(fraction))
	if hasPower {
		written, _ := strconv.ParseInt(power, 10, 48) // the only possible error is one of range, which clamps
		exponent += written
	}
	digits = strings.TrimRight(digits, "0")
	switch {
	case digits == "":
		return classZero
	case isNegative:
		// The final tilde sorts after every letter, so that -1 sorts after -1.5.
		return classNegative + encodeExponent(-exponent) + strings.Map(invertDigit, digits) + "~"
	}
	return classPositive + encodeExponent(exponent) + digits
}

// invertDigit maps 0 to j, 1 to i, and so on.
func invertDigit(digit rune) rune { return 'j' - (digit - '0') }

// encodeExponent returns bytes that sort as exponents do. A usual exponent takes one byte.
func encodeExponent(exponent int64) string {
	const zero, largestShort = 80, 40
	switch {
	case exponent > largestShort:
		return string(binary.BigEndian.AppendUint64([]byte{zero + largestShort + 1}, uint64(exponent)))
	case exponent < -largestShort:
		return string(binary.BigEndian.AppendUint64([]byte{zero - largestShort - 1}, uint64(exponent)))
	}
	return string([]byte{byte(zero + exponent)})
}
