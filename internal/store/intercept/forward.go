package intercept

import (
	"context"

	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// S3Location implements objectstore.S3Forwarder.
func (s *Store) S3Location() (bucket, prefix string) {
	inner, ok := s.inner.(objectstore.S3Forwarder)
	if !ok {
		return "", ""
	}
	return inner.S3Location()
}

// ForwardS3 implements objectstore.S3Forwarder. The call is over when the answer's body is closed.
func (s *Store) ForwardS3(ctx context.Context, request *objectstore.S3Request) (*objectstore.S3Response, error) {
	inner, ok := s.inner.(objectstore.S3Forwarder)
	if !ok {
		return nil, s.unsupported(request.Op, request.Key)
	}
	call := Call{Op: request.Op, Path: request.Key, Size: request.Body.Size()}
	sent := *request
	sent.Body = s.hooks.send(ctx, call, request.Body)
	end, err := s.hooks.begin(ctx, call)
	if err != nil {
		return nil, err
	}
	var response *objectstore.S3Response
	err = s.hooks.around(ctx, call, func(ctx context.Context) (err error) {
		response, err = inner.ForwardS3(ctx, &sent)
		return err
	})
	if err != nil {
		if response != nil {
			_ = response.Body.Close()
		}
		end(err)
		return nil, err
	}
	// As with a Store's own calls, only the bytes of objects count as received.
	if s.hooks.Receive != nil && call.Op == storeop.Get {
		received := objectstore.GetResult{Body: response.Body}
		s.hooks.Receive(ctx, call, &received)
		response.Body = received.Body
	}
	response.Body = endAtClose(response.Body, end)
	return response, nil
}
