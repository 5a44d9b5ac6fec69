// Store stores the file of its first argument in a new database, at the URL of its second.
package main

import (
	"context"
	"errors"
	"log"
	"os"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore/registry"
	"github.com/stardustdb/stardust/objectstore/s3"
)

func main() {
	if err := store(context.Background(), os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func store(ctx context.Context, file, url string) error {
	content, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var stores registry.Registry
	stores.Register("s3", s3.Opener(nil))
	bucket, closer, err := stores.Open(ctx, url, nil)
	if err != nil {
		return err
	}
	defer closer.Close()
	db, err := bucketdb.Open(ctx, bucket, "replica.stardust", &bucketdb.LiveOptions{
		Database: &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}},
	})
	if err != nil {
		return err
	}
	_, err = db.Tree().WriteFile("/file", content, nil)
	return errors.Join(err, db.Close())
}
