package registry_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/registry"
)

func Example() {
	ctx := context.Background()
	var stores registry.Registry
	stores.Register("memory", memory.Opener(nil))

	_, closer, err := stores.Open(ctx, "memory:///photos", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer closer.Close()

	_, _, err = stores.Open(ctx, "s3://bucket", nil)
	fmt.Println(stores.Schemes(), errors.Is(err, objectstore.ErrInvalidOption))
	// Output: [memory] true
}
