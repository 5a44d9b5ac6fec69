package main

import (
	"time"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// env is the world as a command sees it: its terminal, and how it opens databases and stores.
// Only one goroutine may use it at a time.
type env struct {
	open.Opener
	outageTimeout time.Duration
	// indexes is where imports keep what they saw; empty means nowhere.
	indexes string
}

// newEnv returns the process's own streams, clock and environment.
func newEnv() *env {
	return &env{Opener: open.New(ui.Standard()), indexes: indexDir()}
}
