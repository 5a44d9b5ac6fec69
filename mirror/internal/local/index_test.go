package local

import (
	"reflect"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/objectstore"
)

// A store sends the same Content-Type with every object: it is in memory once.
func TestEntriesShareEqualAttributes(t *testing.T) {
	x := newIndex()
	attributes := func(contentType string) Metadata {
		return Metadata{Attributes: objectstore.Attributes{ContentType: contentType}}
	}
	a, b, c := newEntry(attributes("binary/octet-stream")), newEntry(attributes("binary/octet-stream")), newEntry(attributes("text/plain"))
	x.put("a", a)
	x.put("b", b)
	x.put("c", c)
	if a.Attributes != b.Attributes || a.Attributes == c.Attributes || c.Attributes.ContentType != "text/plain" {
		t.Errorf("attributes %p, %p, %p", a.Attributes, b.Attributes, c.Attributes)
	}
}

// One more field would cost 16 MB for a million objects.
func TestAnEntryTakes64Bytes(t *testing.T) {
	if size := reflect.TypeFor[Entry]().Size(); size > 64 {
		t.Errorf("it takes %d", size)
	}
}

func TestEntriesKeepETagsAndVersionsOfAnyLength(t *testing.T) {
	for _, n := range []int{0, 1, 127, 128, 70_000} {
		etag := strings.Repeat("\xff", n)
		if e := newEntry(Metadata{ETag: etag, Version: "v"}); e.ETag() != etag || e.Version() != "v" {
			t.Errorf("an ETag of %d bytes came back with %d, and version %.9q", n, len(e.ETag()), e.Version())
		}
	}
}
