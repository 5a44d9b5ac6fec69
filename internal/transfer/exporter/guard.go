package exporter

import (
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Guard looks for signs that an export would remove local files by mistake. Those have no history.
type Guard struct {
	transfer.Guards
	// Database is the path of the database, and Path is the path of what is exported, from the root.
	Database, Path string
	// Stored is the directory that is exported.
	Stored fs.FS
	// Unfinished are the destinations whose last import was cut short.
	Unfinished []string
	// Imported has the time of the last import into each destination.
	Imported map[string]time.Time
	// OwnDirs are the local directories in which the database lives.
	OwnDirs []string
	// Owns reports whether a file is the database itself.
	Owns func(fs.FileInfo) bool
}

// check returns the objection that refuses an export into a local directory. g may be nil.
func (g *Guard) check(to string, o *Options) error {
	local := localfs.DirOf(to)
	if g == nil || local == "" {
		return nil // there is nothing to lose
	}
	if slices.Contains(g.OwnDirs, local) {
		if err := g.Object(status.CodeOwnDirectory, "%s holds the database itself, which deleting would remove", to); err != nil {
			return err
		}
		o.Replace, o.Delete, o.DeleteExcluded = true, false, false
		return nil
	}
	selected := transfer.Selection{Exclude: o.Exclude, OneDevice: true, Owns: g.Owns}
	if g.AllowEmpty || !selected.Empties(g.Stored, os.DirFS(to), o.DeleteExcluded) {
		return nil
	}
	return g.ObjectToEmpty(g.Database+":"+transfer.StoredForm(g.Path), "a new database")
}

// checkFinished returns the objection that lets an export write, but not remove: what an unfinished
// import had not reached may have no other copy than the local one. g may be nil.
func (g *Guard) checkFinished() error {
	if g == nil {
		return nil
	}
	outcome := "local files that the backup lacks are removed, although"
	if g.Refuses(status.CodeUnfinishedRun) {
		outcome = "nothing was removed, since"
	}
	for _, destination := range g.Unfinished {
		_, inside := transfer.Beneath(destination, g.Path)
		_, around := transfer.Beneath(g.Path, destination)
		if inside || around {
			return g.Object(status.CodeUnfinishedRun, "%s the last run into %s is unfinished", outcome, transfer.StoredForm(destination))
		}
	}
	return nil
}

// isNewer reports whether a local file at a path of the export was modified after the last import
// of its directory. Without an import it is not. g may be nil.
func (g *Guard) isNewer(path string, info fs.FileInfo) bool {
	if g == nil {
		return false
	}
	var last time.Time
	for at := transfer.Join(g.Path, path); at != "."; {
		at = transfer.ParentOf(at)
		if g.Imported[at].After(last) {
			last = g.Imported[at]
		}
	}
	return !last.IsZero() && info.ModTime().After(last)
}
