package main

import (
	"fmt"
	"io"
	"os"
	"time"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
)

// setLocalZone makes the variable TZ count where package time takes it for UTC. It must be
// called before any other goroutine starts.
func setLocalZone(warnings io.Writer) {
	name := os.Getenv("TZ")
	if name == "" || name == ":" {
		return
	}
	zone, err := parse.Zone(name)
	if err != nil {
		fmt.Fprintf(warnings, "stardust: TZ=%s %v; times are in %s\n", ui.Quote(name), err, time.Local)
		return
	}
	time.Local = zone
}
