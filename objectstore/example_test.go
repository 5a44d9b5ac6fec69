package objectstore_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// With the mode Create, only the first writer of a path succeeds.
func Example() {
	ctx, store := context.Background(), memory.New(nil)
	create := &objectstore.PutOptions{Mode: objectstore.Create}
	if _, err := store.Put(ctx, "jobs/leader", objectstore.Bytes([]byte("alice")), create); err != nil {
		log.Fatal(err)
	}
	_, err := store.Put(ctx, "jobs/leader", objectstore.Bytes([]byte("bob")), create)
	fmt.Println("taken:", errors.Is(err, objectstore.ErrAlreadyExists))

	data, meta, err := objectstore.ReadAll(ctx, store, "jobs/leader")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s, %d bytes\n", data, meta.Size)
	// Output:
	// taken: true
	// alice, 5 bytes
}
