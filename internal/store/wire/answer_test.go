package wire_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

func TestAnAnswerGivesWhatWasAskedForOrAnError(t *testing.T) {
	for _, c := range []struct {
		name, header, sent string
		length             int64
		want               string // empty: an error
	}{
		{"the range", "bytes 2-4/10", "234", 3, "234"},
		{"everything, by a server without ranges", "", "0123456789", 10, "234"},
		{"more than the range", "bytes 1-5/10", "12345", 5, "234"},
		{"less than the range", "bytes 2-3/10", "23", 2, ""},
		{"another length than the range's", "bytes 2-4/10", "23", 2, ""},
		{"a range without a length", "bytes 2-4/10", "234", -1, "234"},
		{"no length", "", "0123456789", -1, ""},
		{"a range that is none", "bytes */10", "234", 3, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			answer := wire.Answer{Body: io.NopCloser(strings.NewReader(c.sent)), Length: c.length, ContentRange: c.header}
			result, err := answer.Result(objectstore.ObjectMeta{Path: "a"}, &objectstore.GetOptions{Range: objectstore.Bounded(2, 5)})
			if c.want == "" {
				if err == nil {
					t.Fatalf("got %+v", result)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			got, err := io.ReadAll(result.Body)
			if err != nil || string(got) != c.want || result.Start != 2 || result.End != 5 || result.Meta.Size != 10 {
				t.Errorf("%q, %+v, %v", got, result, err)
			}
		})
	}
}

func TestAnAnswerIsHeldAgainstTheConditions(t *testing.T) {
	answer := wire.Answer{Body: io.NopCloser(strings.NewReader("1")), Length: 1}
	_, err := answer.Result(objectstore.ObjectMeta{ETag: "new"}, &objectstore.GetOptions{IfMatch: "old"})
	if !errors.Is(err, objectstore.ErrPrecondition) {
		t.Fatal(err)
	}
}

func TestAnAnswerThatIsCutBeforeTheRangeIsTransient(t *testing.T) {
	answer := wire.Answer{Body: io.NopCloser(strings.NewReader("0")), Length: 10}
	_, err := answer.Result(objectstore.ObjectMeta{}, &objectstore.GetOptions{Range: objectstore.Bounded(2, 5)})
	if !errors.Is(err, io.ErrUnexpectedEOF) || !objectstore.IsTransient(err) {
		t.Fatal(err)
	}
}
