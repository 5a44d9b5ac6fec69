// Command stardust keeps files in a Stardust database from the command line.
//
// This package has the commands. Below it are the terminal (internal/ui), the opening of
// databases, keys and stores (internal/open), and the demo (internal/demo). An env gives a
// command the first two.
//
// The command "store get" is the constructor newStoreGetCommand in
// cmd_store_get.go; every other file is named for its noun. newRootCommand names
// them all. Their help is the source of docs/reference/commands.md.
package main

import (
	"context"
	"os"
)

func main() {
	setLocalZone(os.Stderr)
	e := newEnv()
	ctx, exit := e.StopOnBrokenPipe(context.Background())
	exit(run(ctx, e, os.Args[1:]))
}
