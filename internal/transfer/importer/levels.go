package importer

import (
	"context"
	"os"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// visitLayoutNodes dispatches the sources and levels in a directory, and returns those that are to be listed.
func (im *importer) visitLayoutNodes(ctx context.Context, in *pending, k *knowledge) (below []pending, _ error) {
	here := im.sources.at(in.path)
	if here == nil {
		return nil, nil
	}
	for _, name := range here.children {
		path := transfer.Join(in.path, name)
		p := im.sources.at(path)
		k.see(name) // so it stays, whatever becomes of it
		e := listed{name: name}
		e.stat, e.err = im.statLayoutNode(path)
		if !p.usable && (p.source != nil || p.ofDrive || in.partial || e.err != nil) {
			continue // its sources are reported already
		}
		if p.source != nil && p.source.Excluded && im.o.DeleteExcluded {
			im.Exclude()
			if err := im.missed(ctx, in, path); err != nil {
				return nil, err
			}
			continue
		}
		dir, err := im.found(ctx, in, k, &e)
		if err != nil {
			return nil, err
		}
		if dir != nil {
			below = append(below, *dir)
		}
	}
	return below, nil
}

// statLayoutNode returns the status of a source or level. Unlike look, it also checks whether the file system keeps
// change times, since each source or level may lie on a file system of its own.
func (im *importer) statLayoutNode(path string) (localfs.Stat, error) {
	s, err := im.look(path)
	if err != nil || !s.Mode.IsDir() && !s.Mode.IsRegular() {
		return s, err
	}
	if f, err := im.open(path); err == nil { // or it is read every time
		file, local := f.(*os.File)
		s.KeepsCTime = local && localfs.KeepsChangeTimes(file)
		_ = f.Close() // nothing was read
	}
	return s, nil
}

// postponeTime keeps a level's new time for the end of the import. That time changes with things
// that are not imported, as it does in /tmp, so by itself it is no reason for a revision.
func (im *importer) postponeTime(ctx context.Context, level *Item, entity int64) error {
	text, err := im.to.Attributes(ctx, entity)
	stored, _ := attributes.Decode(text) // one of another form has no time
	if err != nil || stored.MTime.IsZero() || stored.MTime.Equal(level.stat.MTime) {
		return err
	}
	later := *level
	later.Made, later.aside = new(Directory), true
	im.describeDirectory(&later)
	im.postponed = append(im.postponed, &later)
	level.stat.MTime = stored.MTime
	return nil
}

// commitPostponed records the new times of levels, if the import has changed anything else.
func (im *importer) commitPostponed(ctx context.Context) error {
	if im.o.DryRun || !im.ChangedAnything() {
		return nil
	}
	for levels := im.postponed; len(levels) > 0; {
		n := min(len(levels), batchItems)
		if n == len(levels) && im.o.Message == "" {
			im.to.Ending(im.failures())
		}
		if err := im.commit(ctx, levels[:n], nil); err != nil {
			return err
		}
		levels = levels[n:]
	}
	return nil
}
