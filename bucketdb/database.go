package bucketdb

import (
	"context"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// database is what is pushed and pulled: the rows of an open file or, in
// simulations, rows in memory. The methods are those of [replica.DB].
type database interface {
	lineage.File
	Origin(ctx context.Context) (o replica.Origin, found bool, err error)
	SetOrigin(ctx context.Context, o replica.Origin) error
	Extent(ctx context.Context, records []replica.Record) (replica.Position, error)
	CheckTables(ctx context.Context, problem func(error)) error
	Gaps(ctx context.Context) (catalog.Gaps, error)
	SetBookmark(b replica.Bookmark) error
	// file returns the open file, which may be a partial one. It is nil for rows in memory.
	file() *replica.DB
	// view calls fn with the rows as they are at one moment.
	view(ctx context.Context, fn func(database) error) error

	// read calls use with a chunk's verified bytes, which are valid within the call.
	read(ctx context.Context, c replica.Chunk, use func(data []byte) error) error
	draft() draft
}

// draft is rows on their way into a database, like [replica.Draft].
type draft interface {
	Add(ctx context.Context, c replica.Chunk, data []byte) error
	Leave(places []replica.PackLocations)
	LeaveAll(locate replica.Locator)
	Apply(ctx context.Context, after, to replica.Position, rows *replica.Pages) error
	Close()
}

// fileRows is the database of an open file.
type fileRows struct{ *replica.DB }

func rowsOfFile(db *stardust.DB) fileRows { return fileRows{db.Replica()} }

func (f fileRows) file() *replica.DB { return f.DB }

func (f fileRows) draft() draft { return f.NewDraft() }

func (f fileRows) view(ctx context.Context, fn func(database) error) error {
	return f.View(ctx, func(rows *replica.DB) error { return fn(fileRows{rows}) })
}

func (f fileRows) read(ctx context.Context, c replica.Chunk, use func(data []byte) error) error {
	buffer, err := f.Buffer(ctx, c.Size)
	if err != nil {
		return err
	}
	defer buffer.Release()
	if err := f.ReadChunk(ctx, c.Row, buffer.Data); err != nil {
		return err
	}
	return use(buffer.Data)
}

// committing is a database whose commits an upstream decides.
type committing interface {
	database
	// Attach and Borrow are those of [replica.DB].
	Attach(ctx context.Context, u commit.Upstream, uploader payload.Uploader) error
	Borrow(bytes int64) (giveBack func())
	// within returns the rows, for reading, as a transaction under way sees them.
	within(tx *catalog.Tx) database
	// following returns the rows with drafts that do not go to the upstream.
	following() database
}

func (f fileRows) within(tx *catalog.Tx) database { return rowsWithin{fileRows{f.Within(tx)}} }

func (f fileRows) following() database { return followingRows{f} }

// rowsWithin is a file as a transaction under way sees it. It uses no memory from the
// database's budget, since the callers waiting for the commit may hold all of it.
type rowsWithin struct{ fileRows }

func (r rowsWithin) read(ctx context.Context, c replica.Chunk, use func(data []byte) error) error {
	data := make([]byte, c.Size)
	if err := r.ReadChunk(ctx, c.Row, data); err != nil {
		return err
	}
	return use(data)
}

type followingRows struct{ fileRows }

func (r followingRows) draft() draft { return r.NewUpstreamDraft() }
