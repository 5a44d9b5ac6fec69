package slatedb_test

import (
	"fmt"
	"log"
	"os"

	"github.com/stardustdb/stardust/slatedb"
)

func ExampleParseName() {
	if name, ok := slatedb.ParseName("apps/orders/wal/00000000000000000042.sst"); ok {
		fmt.Println(name.Root, name.Kind, name.Number)
	}
	// Output: apps/orders wal 42
}

func ExampleDecodeManifest() {
	data, err := os.ReadFile("testdata/b-checkpoints/db/manifest/00000000000000000016.manifest")
	if err != nil {
		log.Fatal(err)
	}
	manifest, err := slatedb.DecodeManifest(data)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("initialized:", manifest.Initialized)
	fmt.Println("writer epoch:", manifest.WriterEpoch)
	// Output:
	// initialized: true
	// writer epoch: 1
}
