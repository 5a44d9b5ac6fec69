package importer

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"strings"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

var (
	errOwn      = errors.New("is the database; not stored")
	errVanished = errors.New("was removed during the import")
	errLater    = errors.New("is being stored under another of its names")
)

// store is a worker: it reads files and stores their content.
func (im *importer) store(ctx context.Context) error {
	for item := range im.files {
		ok, err := im.tryItem(ctx, item)
		if err != nil {
			return err
		}
		if !ok {
			continue
		}
		if err := send(ctx, im.stored, item); err != nil {
			item.Content.Abandon()
			return err
		}
	}
	return ctx.Err()
}

// tryItem stores a file or a symbolic link and reports whether it should be added to
// the tree. The error ends the import.
func (im *importer) tryItem(ctx context.Context, item *Item) (stored bool, _ error) {
	err := im.storeItem(ctx, item)
	var source *transfer.SourceError
	switch {
	case err == nil:
		return true, nil
	case errors.Is(err, errLater):
		im.later(item)
	case errors.Is(err, errOwn):
		im.skip(item.path, errOwn)
	case item.stat.Size == 0 && system.HasNoFilter(err):
		im.skip(item.path, errors.New("is the alias of an app or a link of WSL, which is not imported"))
	case errors.As(err, &source):
		if im.unreadable(item.path, source.Err) {
			im.Done(transfer.Failed)
		}
	default:
		return false, err
	}
	return false, nil
}

// storeItem stores a file or a symbolic link, and sets its metadata.
func (im *importer) storeItem(ctx context.Context, item *Item) (err error) {
	if item.stat.Mode.Type() != fs.ModeSymlink {
		item.Content, err = im.storeFile(ctx, item)
		return err
	}
	if item.Content, err = im.storeLink(ctx, item); err == nil {
		im.describe(item, nil)
	}
	return err
}

// storeFile stores a regular file.
func (im *importer) storeFile(ctx context.Context, item *Item) (content Content, err error) {
	f, before, err := im.openFile(item)
	if err != nil {
		return nil, &transfer.SourceError{Err: err}
	}
	defer func() { _ = f.Close() }() // only read from
	if im.to.Owns(before) {
		return nil, errOwn
	}
	defer func() {
		if err == nil {
			im.describe(item, f)
		}
	}()
	item.stat, item.looked = localfs.StatOf(before), im.o.Now()
	if content, later := im.knownContent(item); later {
		return nil, errLater
	} else if content != nil {
		im.Update(func(r *transfer.Report) { r.Bytes += content.Size() })
		return content, nil
	}
	return im.readFile(ctx, item, f, before)
}

// storeLink stores the target of a symbolic link, which is not followed, as the
// content of a file.
func (im *importer) storeLink(ctx context.Context, item *Item) (Content, error) {
	item.looked = im.o.Now()
	info, err := im.lstat(item.path)
	if err != nil {
		return nil, &transfer.SourceError{Err: err}
	}
	item.stat = localfs.StatOf(info)
	target, err := im.readLink(item.path)
	if err != nil {
		return nil, &transfer.SourceError{Err: err}
	}
	return im.to.Store(ctx, io.TeeReader(strings.NewReader(target), &im.Collector))
}
