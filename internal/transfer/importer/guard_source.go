package importer

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/transfer"
)

// checkSource objects to replacing one local folder's files by those of another folder. A snapshot under a new
// path has the same files, and a temporary directory is gone by the next import, so neither causes an objection.
// source is the absolute path of from, or the caller's name for it.
func (g *Guard) checkSource(from fs.FS, source, destination string, rules *ignore.Rules) error {
	last, hasReturned := g.lastImport(destination, source)
	stored := g.Stored(destination)
	// A named series protects its runs, and says that the user knows the jobs apart.
	if g.SeriesName != "" || last.Name != "" || source == "" || last.Source == "" || last.Source == source || stored == nil {
		return nil
	}
	if g.Options.DeleteExcluded {
		rules = nil
	}
	isOfLast := func(path string) bool { return filepath.IsAbs(last.Source) && hasPath(os.DirFS(last.Source), path) }
	kept, removed := countFates(stored, from, rules, isOfLast)
	if kept+removed == 0 && hasReturned { // the other source may be on a disk that is away
		kept, removed = countFates(stored, from, rules, func(string) bool { return true })
	}
	if removed <= kept {
		return nil
	}
	guards := g.Guards
	if kept > 0 || withoutDigits(source) == withoutDigits(last.Source) {
		guards.Refuse = nil // the folders may be the releases of a site, or dated dumps, which are meant to replace each other
	}
	verb := "removes"
	if guards.Refuses(status.CodeOtherSource) {
		verb = "would remove"
	}
	return guards.Object(status.CodeOtherSource, "%s last came from %s, whose files the import of %s %s", transfer.StoredForm(destination), last.Source, source, verb)
}

func withoutDigits(path string) string {
	return strings.Join(strings.FieldsFunc(path, unicode.IsDigit), "")
}

// lastImport returns this host's last import into a destination, and whether any import there came from a source.
func (g *Guard) lastImport(destination, source string) (last Job, hasSource bool) {
	for _, job := range g.Jobs {
		if job.Series || job.Host != g.Host || job.Path != destination {
			continue
		}
		hasSource = hasSource || job.Source == source
		if job.Newest > last.Newest {
			last = job
		}
	}
	return last, hasSource
}

// countFates counts the selected files of a stored directory that an import from a file system keeps and removes.
func countFates(stored, from fs.FS, rules *ignore.Rules, isSelected func(path string) bool) (kept, removed int) {
	_ = fs.WalkDir(stored, ".", func(path string, entry fs.DirEntry, err error) error { // the import reports damage
		switch {
		case err != nil || entry.IsDir() || rules.MatchAny(path, false) || !isSelected(path):
		case hasPath(from, path):
			kept++
		default:
			removed++
		}
		return nil
	})
	return kept, removed
}

func hasPath(in fs.FS, path string) bool {
	_, err := fs.Lstat(in, path)
	return err == nil
}
