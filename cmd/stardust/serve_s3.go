package main

import (
	"context"
	"os"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/accounts"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/s3"
)

// s3Handler returns the S3 endpoint of a database, nil when there are no keys that
// clients could sign with.
func (e *env) s3Handler(db *stardust.DB, f *databaseServeFlags, people *accounts.File) (*s3.Handler, error) {
	options := s3.Options{
		Region: f.region, CORSOrigins: f.origins, Now: e.now, Logger: e.serviceLogger(),
		MaxPutSize: int64(f.maxUpload), MaxObjectSize: int64(f.maxUpload),
	}
	// A read-only server may have its file open for writing, for what comes from a bucket.
	allowed := func(_ context.Context, a s3.Access) bool { return !a.Write || !f.readOnly }
	if people == nil {
		access, secret := os.Getenv(envAccessKey), os.Getenv(envSecretKey)
		if access == "" || secret == "" {
			return nil, nil
		}
		options.Credentials, options.Authorize = map[string]string{access: secret}, allowed
		return dbstore.NewHandler(db, options)
	}
	keys := people.Keys()
	if len(keys) == 0 {
		return nil, nil
	}
	options.Credentials = keys
	options.Authorize = func(ctx context.Context, a s3.Access) bool {
		path := ""
		if a.Bucket != "" {
			path = a.Bucket + "/" + a.Key
		}
		return allowed(ctx, a) && people.Allows(a.AccessKey, keys[a.AccessKey], path, a.Write, e.now())
	}
	return dbstore.NewHandler(db, options)
}
