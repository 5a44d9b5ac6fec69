package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/engine"
)

// Info describes a database.
type Info struct {
	Path     string `json:"path"`
	Format   int    `json:"format"`   // version of the file's format
	Identity string `json:"identity"` // unique to this file; never changes
	FileSize int64  `json:"fileSize"` // in bytes, including what is reserved ahead while it is open

	LastRevision int64 `json:"lastRevision"`
	Files        int64 `json:"files"`
	Directories  int64 `json:"directories"`
	Payloads     int64 `json:"payloads"`
	PayloadBytes int64 `json:"payloadBytes"` // before deduplication
	Chunks       int64 `json:"chunks"`
	ChunkBytes   int64 `json:"chunkBytes"`  // shared chunks once
	StoredBytes  int64 `json:"storedBytes"` // size of the chunks in the file, compressed or not

	// MissingChunks and MissingBytes are the part of Chunks and ChunkBytes stored only
	// in the bucket that the file replicates.
	MissingChunks int64 `json:"missingChunks,omitempty"`
	MissingBytes  int64 `json:"missingBytes,omitempty"`

	// Compression is the compression used for new chunks.
	Compression Compression `json:"compression"`
	// Encrypted reports whether the file is encrypted.
	Encrypted bool `json:"encrypted,omitempty"`
}

// Info describes the database and its contents. It works without the objects plugin. It
// returns StatusClosed, StatusIO, or StatusEvaluationFailed when stored metadata is
// damaged.
func (db *DB) Info() (Info, error) {
	var info Info
	err := db.view(context.Background(), catalog.Live, true, func(v *catalog.View) (err error) {
		info = Info{Path: db.engine.Container.Path(), Format: db.engine.Container.Format(), Identity: db.engine.Identity(), Encrypted: db.Encrypted()}
		if info.LastRevision, err = v.LastRevision(); err != nil {
			return err
		}
		if info.Files, info.Directories, err = v.NodeTotals(); err != nil {
			return err
		}
		if info.Payloads, info.PayloadBytes, err = v.PayloadTotals(); err != nil {
			return err
		}
		totals, err := v.ChunkTotals()
		if err != nil {
			return err
		}
		info.Chunks, info.ChunkBytes, info.StoredBytes = totals.Chunks, totals.Bytes, totals.Stored
		info.MissingChunks, info.MissingBytes = totals.Missing, totals.MissingBytes
		compression, err := engine.Compression(v)
		if err != nil {
			return err
		}
		info.Compression = Compression(compression)
		info.FileSize, err = db.engine.Size()
		return err
	})
	return info, withOp("info", err)
}
