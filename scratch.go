package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/engine"
)

// Scratch holds payloads that are uploaded only to become part of another, such as the parts of
// a multipart upload. No forget frees them while it holds them. After Release, or once the
// database was closed, the next forget frees those that no file names and nobody else uploaded.
// Its methods may be called concurrently.
type Scratch struct{ held *engine.Scratch }

// NewScratch returns a scratch that holds nothing yet.
func (db *DB) NewScratch() Scratch { return Scratch{db.engine().NewScratch()} }

// Context returns a context for [Tree.WithContext]: the scratch holds the uploads that
// finish with it.
func (s Scratch) Context(ctx context.Context) context.Context { return s.held.Context(ctx) }

// Release ends the scratch. It may be called again.
func (s Scratch) Release() { s.held.Release() }
