package sidecar_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"net"
	"os"

	endpoint "github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/gateway/sidecar"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/s3"
	"github.com/stardustdb/stardust/slatedb"
)

// SlateDB's Go binding opens its store from a URL or the environment, and takes no Go value. A
// program that embeds it therefore serves the sidecar to itself, on a loopback port.
func ExampleNew() {
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	dir, err := os.MkdirTemp("", "mirror")
	check(err)
	defer os.RemoveAll(dir)

	ctx, stop := context.WithCancel(context.Background())
	secret := rand.Text()
	s, err := sidecar.New(ctx, sidecar.Options{
		Upstream: memory.New(nil), // the bucket
		Dir:      dir, Bucket: "mirror", Credentials: map[string]string{"slate": secret},
		Database: &slatedb.PolicyOptions{Root: new(objectstore.Path("db"))},
	})
	check(err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	served := make(chan error)
	go func() { served <- endpoint.NewServer(s, endpoint.ServerOptions{}).Serve(ctx, listener) }()
	<-s.Ready()

	// Give SlateDB these settings, and the URL s3://mirror. Here a plain client stands in for it.
	store, err := s3.New(ctx, s3.Options{
		Endpoint: "http://" + listener.Addr().String(), Bucket: "mirror", Region: "us-east-1", PathStyle: true,
		AccessKeyID: "slate", SecretAccessKey: secret,
	})
	check(err)
	const sst = "db/compacted/01M05WR6EZ6ZF44TGFNN5HFTDD.sst"
	_, err = store.Put(ctx, sst, objectstore.Bytes([]byte("rows")), nil)
	check(err)
	rows, _, err := objectstore.ReadAll(ctx, store, sst)
	check(err)
	fmt.Printf("%s, local reads: %d\n", rows, s.Status().Counters.Hits)

	// Close SlateDB first, then the server, then the sidecar.
	stop()
	check(<-served)
	check(s.Close(context.Background()))
	// Output: rows, local reads: 1
}
