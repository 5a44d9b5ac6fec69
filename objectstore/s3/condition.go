package s3

import (
	"context"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/stardustdb/stardust/objectstore"
)

// How a server takes an ETag in the If-Match of a write. HTTP wants quotes around it, but Ceph
// compares those too, and so refuses every such write.
const (
	etagsUnknown = iota
	etagsQuoted
	etagsBare
)

// conditions returns the headers of a mode.
func conditions(mode objectstore.PutMode, update objectstore.UpdateVersion) (match, noneMatch *string, err error) {
	if err := mode.Validate(update); err != nil {
		return nil, nil, err
	}
	switch mode {
	case objectstore.Create:
		return nil, aws.String("*"), nil
	case objectstore.Update:
		if update.ETag == "" {
			return nil, nil, fmt.Errorf("%w: S3 updates by ETag, not by version", objectstore.ErrUnsupported)
		}
		return aws.String(quote(update.ETag)), nil, nil
	default:
		return nil, nil, nil
	}
}

// write calls send with the headers of a mode, and returns the error that the mode has. If the server
// refuses an ETag that the object does have, it sends that again without quotes. A body that
// cannot be sent again gets a transient error then.
func (s *Store) write(ctx context.Context, path objectstore.Path, mode objectstore.PutMode, update objectstore.UpdateVersion, replayable bool, send func(match, noneMatch *string) error) error {
	match, noneMatch, err := conditions(mode, update)
	if err != nil {
		return err
	}
	form := s.etags.Load()
	if match != nil && form == etagsBare {
		match = aws.String(unquote(match))
	}
	err = writeError(send(match, noneMatch), mode)
	if match == nil || form != etagsUnknown || s.isAmazon() {
		return err
	}
	if err == nil {
		s.etags.Store(etagsQuoted)
	}
	if !errors.Is(err, objectstore.ErrPrecondition) {
		return err
	}
	there, other := s.head(ctx, path, &objectstore.GetOptions{}, &objectstore.GetOptions{})
	if other != nil || there.Meta.ETag != unquote(match) {
		return err
	}
	s.etags.CompareAndSwap(etagsUnknown, etagsBare)
	if !replayable {
		return objectstore.Transient(errors.New("the server takes no quotes in If-Match"), 0)
	}
	return s.write(ctx, path, mode, update, replayable, send)
}
