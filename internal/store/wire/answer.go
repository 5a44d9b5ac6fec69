package wire

import (
	"errors"
	"fmt"
	"io"

	"github.com/stardustdb/stardust/objectstore"
)

// Answer is a server's answer to a read.
type Answer struct {
	Body         io.ReadCloser
	Length       int64  // of the body in bytes; less than zero when it is not said
	ContentRange string // the header of that name, or empty
}

// Result returns what the options ask for, whatever the server made of their range
// and conditions. meta describes the object; its size comes from the answer. The caller
// adds the attributes, and closes the answer's body after an error.
func (a *Answer) Result(meta objectstore.ObjectMeta, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if a.Length < 0 && a.ContentRange == "" {
		return nil, errors.New("the response has no object length")
	}
	start, end, size := int64(0), a.Length, a.Length
	if a.ContentRange != "" {
		if _, err := fmt.Sscanf(a.ContentRange, "bytes %d-%d/%d", &start, &end, &size); err != nil {
			return nil, fmt.Errorf("the response has the range %q: %w", a.ContentRange, err)
		}
		end++
	}
	if a.Length < 0 {
		a.Length = end - start
	}
	meta.Size = size
	if err := options.Check(meta); err != nil {
		return nil, err
	}
	from, to, err := options.Range.Resolve(size)
	if err != nil {
		return nil, err
	}
	if from < start || to > end || end-start != a.Length {
		return nil, fmt.Errorf("asked for bytes [%d, %d), the response has %d, [%d, %d)", from, to, a.Length, start, end)
	}
	// A server without ranges sends everything: skip to what was asked for.
	if n, err := io.CopyN(io.Discard, a.Body, from-start); err == io.EOF {
		return nil, Damaged(fmt.Errorf("%d bytes are missing: %w", a.Length-n, io.ErrUnexpectedEOF))
	} else if err != nil {
		return nil, Damaged(err)
	}
	return &objectstore.GetResult{Meta: meta, Start: from, End: to, Body: NewBody(a.Body, to-from)}, nil
}
