package query

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// readLiteral returns what a typed value is as JSON or as quoted text, and else the text itself, with isBare set. The error
// continues a sentence that begins with the text.
func readLiteral(typed string) (_ dust.Value, isBare bool, _ error) {
	asJSON, errJSON := dust.Parse([]byte(typed), dust.JSON)
	text, isQuoted := withoutQuotes(typed)
	switch {
	case errJSON == nil:
		return asJSON, false, nil
	case !isQuoted && strings.IndexAny(text, `"[{`) == 0:
		return dust.Value{}, false, fmt.Errorf("is not JSON: %w", errJSON)
	}
	return dust.NewString(text), !isQuoted, nil
}

// adviseOnText returns a sentence for a bare text that looks like a number or a date, but is not stored as one, or else "".
func adviseOnText(name, text string) string {
	stored, kind, err := parse.Value(text, time.Local)
	const effect = "%s: %s is stored as text, so orders and filters do not see a %s; "
	switch {
	case err != nil:
		return fmt.Sprintf(effect+"it %v", tree.Quote(name), tree.Quote(text), "number or a date", err)
	case kind == parse.KindNumber:
		return fmt.Sprintf(effect+"for that, write %s", tree.Quote(name), tree.Quote(text), "number", stored)
	case stored != text:
		return fmt.Sprintf(effect+"for that, write %s", tree.Quote(name), tree.Quote(text), "date", stored)
	}
	return ""
}

// ReadField returns what to store for the text of a form's field: JSON as it is, quoted text as text, and anything else as
// [parse.Value] reads it. The form shows that reading before it is stored. No script fills in a form, so 1.250 is ambiguous, True is a
// boolean, and null is text. zone is that of a time without an offset. The error continues a sentence that begins with the text.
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
	value, isBare, err := readLiteral(text)
	if !isBare {
		return value, err
	}
	stored, kind, err := parse.Value(text, zone)
	if err == nil && kind == parse.KindNumber {
		return dust.Parse([]byte(stored), dust.JSON)
	}
	return dust.NewString(stored), err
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
