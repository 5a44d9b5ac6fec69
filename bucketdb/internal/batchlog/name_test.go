package batchlog

import (
	"testing"

	"github.com/stardustdb/stardust/objectstore"
)

func TestNamesAreThoseOfTheFormat(t *testing.T) {
	const single, bundle = "log/00000000000000000042", "bundles/00000000000000000001-00000000000000001024"
	if n, ok := ParsePath(single); !ok || n != 42 || Path(42) != single {
		t.Errorf("batch %d, %t, at %q", n, ok, Path(42))
	}
	if s, ok := ParseBundlePath(bundle); !ok || s != (Span{1, 1024}) || s.Path() != bundle {
		t.Errorf("bundle %v, %t, at %q", s, ok, s.Path())
	}
	for _, other := range []objectstore.Path{"log/42", Path(0), single + ".bak", "bundles/1-1024", Span{8, 5}.Path(), bundle + "/x"} {
		_, isBatch := ParsePath(other)
		if _, isBundle := ParseBundlePath(other); isBatch || isBundle {
			t.Errorf("%q passes for a name of the log", other)
		}
	}
}
