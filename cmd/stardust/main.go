// Command stardust keeps files in a Stardust database from the command line.
//
// There are only a few nouns:
//
//   - An env is the world that a command sees: its streams, whether they are
//     terminals, its clock.
//   - A session is an open database with the view that a command works on.
//   - A destination is where put and mv place things.
//   - A bar shows a transfer's progress, on a terminal only.
//   - An act is one part of the demo.
//
// The command "store get" is the constructor newStoreGetCommand in
// cmd_store_get.go; every other file is named for its noun. newRootCommand names
// them all. docs/cli.md shows each with an example.
package main

import (
	"context"
	"os"
)

func main() {
	setLocalZone(os.Stderr)
	os.Exit(run(context.Background(), newEnv(), os.Args[1:]))
}
