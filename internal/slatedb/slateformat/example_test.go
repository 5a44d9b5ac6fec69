package slateformat_test

import (
	"fmt"
	"log"
	"os"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
)

func ExampleParseName() {
	if name, ok := slateformat.ParseName("apps/orders/wal/00000000000000000042.sst"); ok {
		fmt.Println(name.Root, name.Kind, name.Number)
	}
	// Output: apps/orders wal 42
}

func ExampleDecodeManifest() {
	data, err := os.ReadFile("../../../slatedb/testdata/b-checkpoints/db/manifest/00000000000000000016.manifest")
	if err != nil {
		log.Fatal(err)
	}
	manifest, err := slateformat.DecodeManifest(data)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("initialized:", manifest.Initialized)
	fmt.Println("writer epoch:", manifest.WriterEpoch)
	// Output:
	// initialized: true
	// writer epoch: 1
}
