package query

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/parse"
)

// readValue returns what to store for a typed value: JSON as it is, quoted text as text, and anything else as
// [parse.Value] reads it. The error continues a sentence that begins with the text.
func readValue(typed string, zone *time.Location) (dust.Value, error) {
	asJSON, errJSON := dust.Parse([]byte(typed), dust.JSON)
	text, isQuoted := withoutQuotes(typed)
	switch {
	case errJSON == nil:
		return asJSON, nil
	case isQuoted:
		return dust.NewString(text), nil
	case strings.IndexAny(text, `"[{`) == 0:
		return dust.Value{}, fmt.Errorf("is not JSON: %w", errJSON)
	}
	stored, kind, err := parse.Value(text, zone)
	if err == nil && kind == parse.KindNumber {
		return dust.Parse([]byte(stored), dust.JSON)
	}
	return dust.NewString(stored), err
}

// ReadField returns what to store for the text of a form's field. It reads a value as [ParseAttributes] does, except that
// no script fills in a form: 1.250 is ambiguous, True is a boolean, and null is text. zone is that of a time without an
// offset. The error continues a sentence that begins with the text.
func ReadField(text string, zone *time.Location) (dust.Value, error) {
	text = strings.TrimSpace(text)
	switch err := checkThousands(text); {
	case err != nil:
		return dust.Value{}, err
	case text == "null":
		return dust.NewString(text), nil
	case isBooleanWord(text):
		text = strings.ToLower(text)
	}
	return readValue(text, zone)
}

func isBooleanWord(text string) bool {
	return strings.EqualFold(text, "true") || strings.EqualFold(text, "false")
}

// checkThousands refuses a number whose only separator may group thousands or begin a fraction, such as 1.250.
func checkThousands(text string) error {
	both := thousandsReadings(text)
	if both == nil {
		return nil
	}
	sign := strings.TrimRight(text, "0123456789.,")
	return &parse.AmbiguousError{One: ClearNumber(sign + both.One), Other: sign + both.Other}
}

// thousandsReadings returns the two readings of such a number, without its sign, or nil.
func thousandsReadings(text string) *parse.AmbiguousError {
	if !parse.IsAmount(text) {
		return nil
	}
	_, _, err := parse.Value(text, time.UTC)
	both, _ := errors.AsType[*parse.AmbiguousError](err)
	return both
}

// ClearNumber returns how a person must type a number of JSON: 1.375 needs a further zero, or it could mean 1375.
func ClearNumber(literal string) string {
	if thousandsReadings(literal) != nil {
		return literal + "0"
	}
	return literal
}
