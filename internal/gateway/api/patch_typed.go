package api

// This file reads the values of a patch that a person has typed, such as 31.12.2019 and 1250,50. It uses the parsers of
// typed conditions, so a search for the same text finds the stored value.

import (
	"errors"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// readTyped replaces the texts in the members of in.Patch that in.Types names by the values that they stand for.
func (in *patchRequest) readTyped(now time.Time) error {
	zone, err := zoneNamed(in.Zone)
	if err != nil {
		return err
	}
	for name, valueType := range in.Types {
		read := readerOf(valueType)
		if read == nil || in.Patch[name] == nil {
			return badRequest("types: " + tree.Quote(name) + " must be in patch, and have the type number, boolean, date, time or localTime")
		}
		value, err := readTexts(valueFromJSON(in.Patch[name]), read, now.In(zone))
		if err != nil {
			return badRequest("the attribute " + tree.Quote(name) + " keeps its type, and " + err.Error())
		}
		in.Patch[name] = dust.AppendJSON(nil, value)
	}
	return nil
}

// typedReader returns the value that a typed text stands for. Its error continues a sentence that begins with the text.
type typedReader func(text string, now time.Time) (dust.Value, error)

// readerOf returns nil for an unknown type.
func readerOf(valueType string) typedReader {
	return map[string]typedReader{
		"number": readNumber, "boolean": readBoolean, "date": readDate, "time": readTime, "localTime": readLocalTime,
	}[valueType]
}

// readTexts reads a text, or each text in an array. Other values stay as they are.
func readTexts(value dust.Value, read typedReader, now time.Time) (_ dust.Value, err error) {
	text, isText := value.Text()
	if isText {
		value, err = read(strings.TrimSpace(text), now)
		if err != nil {
			return value, errors.New(tree.Quote(text) + " " + err.Error())
		}
	}
	if value.Kind() != dust.Array {
		return value, nil
	}
	items := make([]dust.Value, len(value.Items()))
	for i, item := range value.Items() {
		items[i], err = readTexts(item, read, now)
		if err != nil {
			return value, err
		}
	}
	return dust.NewArray(items...), nil
}

func readNumber(text string, _ time.Time) (dust.Value, error) {
	asJSON := valueFromJSON([]byte(text))
	_, isNumber := asJSON.Literal()
	if isNumber { // which keeps its digits, as in 12.50 and 1e-7
		return asJSON, nil
	}
	literal, err := parse.Number(text)
	return valueFromJSON([]byte(literal)), err
}

func readBoolean(text string, _ time.Time) (dust.Value, error) {
	isTrue := strings.EqualFold(text, "true")
	if !isTrue && !strings.EqualFold(text, "false") {
		return dust.Value{}, errors.New("is neither true nor false")
	}
	return dust.NewBool(isTrue), nil
}

func readDate(text string, now time.Time) (dust.Value, error) {
	first, last, err := parse.TimeSpan(text, now)
	if errors.As(err, new(*parse.AmbiguousError)) {
		return dust.Value{}, err
	}
	beginsDay := first.Day() != first.Add(-1).Day()
	endsDay := last.Day() != last.Add(1).Day()
	if err != nil || !beginsDay || !endsDay || first.Day() != last.Day() {
		return dust.Value{}, errors.New("is not a day such as 2026-12-31 or 31.12.2026")
	}
	return dust.NewString(first.Format(time.DateOnly)), nil
}

// readTime returns an instant as the libraries store one. A text that is such a time already keeps its offset.
func readTime(text string, now time.Time) (dust.Value, error) {
	_, err := time.Parse(time.RFC3339, text)
	if err == nil {
		return dust.NewString(text), nil
	}
	at, err := readInstant(text, now)
	return dust.NewString(stardust.FormatTime(at)), err
}

// readLocalTime returns a time without a zone. A text that is such a time already stays as it is.
func readLocalTime(text string, now time.Time) (dust.Value, error) {
	const layout = "2006-01-02T15:04:05.999999999"
	for _, stored := range []string{layout, "2006-01-02T15:04", time.DateTime, "2006-01-02 15:04"} {
		at, err := time.Parse(stored, text)
		if err == nil && strings.HasPrefix(text, at.Format(stored)) { // Parse also takes an hour of one digit
			return dust.NewString(text), nil
		}
	}
	at, err := readInstant(text, now)
	return dust.NewString(at.In(now.Location()).Format(layout)), err
}

// readInstant returns the first instant of a typed day or time.
func readInstant(text string, now time.Time) (time.Time, error) {
	first, last, err := parse.TimeSpan(text, now)
	isMonth := first.Day() != last.Day()
	if err == nil && (isMonth || strings.HasPrefix(text, "+")) { // parse takes +3d for the past, but a person means the future
		err = parse.ErrTime
	}
	return first, err
}
