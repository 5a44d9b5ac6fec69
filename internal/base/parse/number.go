package parse

import (
	"errors"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// longestValue bounds a typed value, in bytes.
const longestValue = 200

var (
	errNumber   = errors.New("the number is not well formed")
	errTooLarge = errors.New("is too large")
	errTooLong  = errors.New("is too long")
)

// Queries read many stored texts, so these patterns are compiled once.
var (
	// numeral matches digits with whatever may group them or start a fraction.
	numeral = regexp.MustCompile(`^(?:\d+(?:[.,_'’]\d+| \d{3}\b)*\.?|\.\d+)`)
	// thousands matches a numeral whose one separator may group digits or start a fraction.
	thousands = regexp.MustCompile(`^[1-9]\d{0,2}[.,]\d{3}$`)
	// grouped matches groups of three digits, or of two and three as in India.
	grouped = regexp.MustCompile(`^\d{1,3}(?:(?:\D\d{2,3})*\D\d{3})$`)
)

// tidy removes what copying and pasting adds to a value: marks and unusual spaces.
func tidy(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(c rune) bool { return unicode.IsSpace(c) || c == '\ufeff' }), " ")
}

// cutNumeral splits a text after the numeral that it begins with, which may be empty.
func cutNumeral(text string) (digits, rest string) {
	digits = numeral.FindString(text)
	return digits, strings.TrimPrefix(text[len(digits):], " ")
}

// number returns the value of a numeral. A lone point starts a fraction, and so does a lone
// comma, unless it may as well group thousands.
func number(digits string) (*big.Rat, error) {
	if thousands.MatchString(digits) && strings.Contains(digits, ",") {
		return nil, thousandsError(digits)
	}
	whole, fraction := digits, ""
	if i := strings.LastIndexAny(digits, ".,"); i >= 0 && strings.Count(digits, digits[i:i+1]) == 1 {
		whole, fraction = digits[:i], digits[i+1:]
	}
	bare := onlyDigits(whole)
	if fraction != onlyDigits(fraction) || bare != whole && !wellGrouped(whole) {
		return nil, errNumber
	}
	value, ok := new(big.Rat).SetString("0" + bare + "." + fraction + "0")
	if !ok {
		return nil, errNumber
	}
	return value, nil
}

// wellGrouped reports whether one kind of separator divides the digits into thousands.
func wellGrouped(whole string) bool {
	separators := strings.FieldsFunc(whole, isDigit)
	return grouped.MatchString(whole) && len(slices.Compact(separators)) == 1
}

func thousandsError(digits string) error {
	fraction := strings.TrimRight(strings.TrimRight(strings.Replace(digits, ",", ".", 1), "0"), ".")
	return &AmbiguousError{fraction, onlyDigits(digits)}
}

func isDigit(c rune) bool { return '0' <= c && c <= '9' }

func onlyDigits(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(c rune) bool { return !isDigit(c) }), "")
}

// scale returns value times unit, rounded down.
func scale(value *big.Rat, unit int64) (int64, error) {
	product := new(big.Int).Mul(value.Num(), big.NewInt(unit))
	if product.Quo(product, value.Denom()); !product.IsInt64() {
		return 0, errTooLarge
	}
	return product.Int64(), nil
}

// cutSign removes a leading sign.
func cutSign(text string) (rest string, negative bool) {
	if rest, negative = strings.CutPrefix(text, "-"); negative {
		return rest, true
	}
	return strings.TrimPrefix(text, "+"), false
}

// Integer reads a whole number such as 12, -1, 10,000,000 or 0x1000. Leading zeros do not
// make it octal.
func Integer(text string) (int64, error) {
	if len(text) > longestValue {
		return 0, errTooLong
	}
	text = tidy(text)
	unsigned, negative := cutSign(text)
	// Go's forms, such as 0x1000 and 1_000, but not 010.
	if octal := len(unsigned) > 1 && unsigned[0] == '0' && !unicode.IsLetter(rune(unsigned[1])); !octal {
		if n, err := strconv.ParseInt(text, 0, 64); err == nil {
			return n, nil
		}
	}
	digits, rest := cutNumeral(unsigned)
	if digits == "" || rest != "" {
		return 0, errors.New("is not a whole number")
	}
	n, err := count(digits)
	if negative {
		n = -n
	}
	return n, err
}

// Number reads a number such as 03, -.5, 9,5 or 1,234.5, and returns it exactly, as JSON writes it.
func Number(text string) (string, error) {
	if len(text) > longestValue {
		return "", errTooLong
	}
	errDecimal := errors.New("is not a plain number such as 1234.5")
	unsigned, negative := cutSign(tidy(text))
	digits, rest := cutNumeral(unsigned)
	if digits == "" || rest != "" {
		return "", errDecimal
	}
	value, err := number(digits)
	if errors.Is(err, errNumber) {
		err = errDecimal
	}
	if err != nil {
		return "", err
	}
	if negative {
		value.Neg(value)
	}
	places, _ := value.FloatPrec() // a decimal fraction always ends
	return value.FloatString(places), nil
}

// count returns the value of a numeral that counts things, which have no fractions.
func count(digits string) (int64, error) {
	if thousands.MatchString(digits) {
		return 0, thousandsError(digits)
	}
	value, err := number(digits)
	if err != nil {
		return 0, err
	}
	if !value.IsInt() {
		return 0, errors.New("is not a whole number")
	}
	return scale(value, 1)
}
