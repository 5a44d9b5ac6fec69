package bucketformat

import (
	"errors"
	"fmt"
	"testing"
)

func TestATrimIsReadOnlyAsItWasWritten(t *testing.T) {
	want := Trim{After: 3, UpTo: 258}
	object := want.Encode(Identity{1})
	if fmt.Sprintf("%x", object) != "534474010300000000000000020100000000000070dbe13a852f4925" {
		t.Errorf("the format has changed: %x", object)
	}
	got, err := DecodeTrim(object, Identity{1})
	if err != nil || got != want {
		t.Errorf("%+v, %v", got, err)
	}
	for name, bad := range map[string][]byte{
		"of another database": want.Encode(Identity{2}),
		"cut short":           object[:len(object)-1],
		"backward":            Trim{After: 3, UpTo: 2}.Encode(Identity{1}),
		"from the beginning":  Trim{UpTo: 2}.Encode(Identity{1}),
	} {
		_, err := DecodeTrim(bad, Identity{1})
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
