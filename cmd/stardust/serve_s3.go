package main

import (
	"context"
	"os"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/gateway/accounts"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/gateway/grant"
	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/gateway/server"
	"github.com/stardustdb/stardust/objectstore"
)

// s3Handler returns the S3 endpoint of databases by their names, or nil if there can be no
// keys to sign with or no buckets to serve. A single database has no name, and its
// top-level directories are the buckets. Otherwise each database is a bucket.
func s3Handler(e *env, databases map[string]*stardust.DB, f *databaseServeFlags, people *accounts.File) (*s3.Handler, error) {
	keys, single := s3Keys(e, people), databases[""]
	if !f.s3 || keys == nil {
		return nil, nil
	}
	options := s3.Options{
		Keys: keys, Region: f.region, BasePath: f.basePath, CORSOrigins: f.origins, Now: e.Now, Logger: e.ServiceLogger(),
		MaxPutSize: int64(f.maxUpload), MaxObjectSize: int64(f.maxUpload),
	}
	options.Authorize = func(_ context.Context, a s3.Access) bool {
		// A read-only server may have its file open for writing, for what comes from a bucket.
		if a.Write && f.readOnly {
			return false
		}
		return people == nil || people.Allows(a.AccessKey, keys()[a.AccessKey], accessedPath(a, single != nil), a.Write, e.Now())
	}
	options.Context = func(ctx context.Context, access string) context.Context {
		server.LogAs(ctx, access)
		if people == nil {
			return ctx
		}
		if _, g, ok := people.Key(access, e.Now()); ok {
			return grant.With(ctx, g)
		}
		return ctx // Authorize refuses it
	}
	if single != nil {
		return dbstore.NewHandler(single, options)
	}
	options.Buckets, options.Versioned = make(map[string]objectstore.Store), true
	options.CatchUp = func(ctx context.Context, bucket string) error {
		if databases[bucket] == nil {
			return nil
		}
		return databases[bucket].Replica().BeforeDecision(ctx)
	}
	for name, db := range databases {
		if !s3.ValidBucketName(name) {
			e.Notice("%s is not served over S3: a bucket's name has 3 to 63 lower-case letters, digits, dots and hyphens", ui.Quote(name))
			continue
		}
		options.Buckets[name] = dbstore.New(db, "", &dbstore.Options{Now: e.Now})
	}
	if len(options.Buckets) == 0 {
		return nil, nil
	}
	return s3.NewHandler(nil, options)
}

// s3Keys returns the source of secret keys by access key, which is the environment if there are no accounts.
func s3Keys(e *env, people *accounts.File) func() map[string]string {
	if people != nil {
		return func() map[string]string { return people.KeysAt(e.Now()) }
	}
	access, secret := os.Getenv(envAccessKey), os.Getenv(envSecretKey)
	if access == "" || secret == "" {
		return nil
	}
	keys := map[string]string{access: secret}
	return func() map[string]string { return keys }
}

// accessedPath returns the path in a database that a request is about, in the form that
// [accounts.File.Allows] takes.
func accessedPath(a s3.Access, bucketIsDirectory bool) string {
	switch {
	case a.Bucket == "":
		return ""
	case bucketIsDirectory:
		return a.Bucket + "/" + a.Key
	}
	return "/" + a.Key
}
