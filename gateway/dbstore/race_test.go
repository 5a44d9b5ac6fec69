package dbstore_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust/gateway/s3"
)

func TestABucketIsDeletedOrGetsAnObjectButNotBoth(t *testing.T) {
	db := openDB(t)
	c := serve(t, db, s3.Options{})
	for try := range 40 {
		bucket := fmt.Sprint("bucket", try)
		makeBucket(t, db, bucket)
		var put, deleted error
		var requests sync.WaitGroup
		requests.Go(func() {
			_, put = c.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: &bucket, Key: aws.String("a/b"), Body: strings.NewReader("text")})
		})
		requests.Go(func() { _, deleted = c.DeleteBucket(t.Context(), &awss3.DeleteBucketInput{Bucket: &bucket}) })
		requests.Wait()
		if (put == nil) == (deleted == nil) {
			t.Fatalf("try %d: the put: %v; the deletion: %v", try, put, deleted)
		}
	}
}
