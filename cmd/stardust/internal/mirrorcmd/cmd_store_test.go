package mirrorcmd

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

// A truncated source is not EOF: the parts read so far must not become an object.
func TestACutOffSourceIsNoEnd(t *testing.T) {
	for _, cause := range []error{io.ErrUnexpectedEOF, io.ErrClosedPipe, fmt.Errorf("wrapped: %w", io.EOF)} {
		part := make([]byte, 10)
		n, err := readPart(io.MultiReader(strings.NewReader("abc"), iotest.ErrReader(cause)), part)
		if n != 3 || !errors.Is(err, cause) || err == io.EOF { // a bare EOF is an end
			t.Errorf("%v: %d bytes, %v", cause, n, err)
		}
	}
	part := make([]byte, 3)
	r := iotest.OneByteReader(strings.NewReader("abcd"))
	if n, err := readPart(r, part); n != 3 || err != nil {
		t.Errorf("a full part: %d, %v", n, err)
	}
	if n, err := readPart(r, part); n != 1 || err != io.EOF { // as above
		t.Errorf("the last part: %d, %v", n, err)
	}
}

// However large an object is, it has no more parts than S3 allows.
func TestPartsDoNotBecomeTooMany(t *testing.T) {
	for _, size := range []int64{1, partSize, partSize * maxParts, partSize*maxParts + 1, 5 << 40} {
		step := partSizeOf(size)
		if parts := (size + step - 1) / step; parts > maxParts || step < partSize {
			t.Errorf("%d bytes: %d parts of %d", size, parts, step)
		}
	}
	var total int64
	for number := 1; number <= maxParts; number++ {
		total += growingPartSize(number)
	}
	if total < 900<<30 || growingPartSize(1) != partSize {
		t.Errorf("a stream holds %d bytes", total)
	}
}

func TestCopiesIntoThemselvesAreFound(t *testing.T) {
	for _, c := range []struct {
		inner, outer string
		want         bool
	}{
		{"file:///a", "file:///a", true},
		{"file:///a/b", "file:///a", true},
		{"file:///ab", "file:///a", false},
		{"file:///a", "file:///a/b", false},
		{"s3://b/p/q", "s3://b/p", true},
		{"s3://b/p?endpoint=http://x", "s3://b?endpoint=http://x", true},
		{"s3://b/p?endpoint=http://x", "s3://b?endpoint=http://y", false},
		{"s3://b/p", "s3://b?endpoint=http://y", false},
	} {
		if got := isStoreWithin(c.inner, c.outer); got != c.want {
			t.Errorf("%s in %s: %t", c.inner, c.outer, got)
		}
	}
}
