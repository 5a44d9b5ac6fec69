package s3test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// startWritable starts a server for the length of a test, and waits until it takes objects.
func (s *Server) startWritable(t testing.TB) {
	t.Helper()
	t.Cleanup(s.Stop)
	var err error
	for range 5 { // as in Start: a port may be taken meanwhile
		s.address = peertest.Address(t)
		if err = s.Restart(t.Context()); err == nil {
			err = s.waitWritable(t.Context())
		}
		if err == nil {
			return
		}
	}
	t.Fatal(err)
}

// waitWritable returns once an object can be written: it answers before that.
func (s *Server) waitWritable(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	client := s.Client()
	for {
		_, err := client.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: aws.String("ready")})
		if err == nil || strings.Contains(err.Error(), "BucketAlready") {
			_, err = client.PutObject(ctx, &s3.PutObjectInput{Bucket: aws.String("ready"), Key: aws.String("ready"), Body: strings.NewReader("ready")})
		}
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s takes no objects: %w", s.program, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}
