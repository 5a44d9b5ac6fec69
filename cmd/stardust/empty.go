package main

import (
	"cmp"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/ignore"
	"github.com/stardustdb/stardust/internal/transfer"
)

// allowEmptyFlag adds the flag that turns [mirroring.check] off.
func allowEmptyFlag(cmd *cobra.Command, allow *bool, source string) {
	cmd.Flags().BoolVar(allow, "allow-empty", false, "with --delete, go on although "+source+" has no files")
}

// mirroring is an import or export that removes what its source does not have.
type mirroring struct {
	from, to       fs.FS
	exclude        *ignore.Rules
	deleteExcluded bool
	// oneDevice says that the local side ends at other file systems.
	oneDevice bool
}

// check refuses to remove files because the source has none: that is what an unmounted disk
// or a mistyped name looks like. The error begins with the source's name.
func (m *mirroring) check(s *open.Session, source, like string) error {
	copied := transfer.Selection{Exclude: m.exclude, OneDevice: m.oneDevice, Owns: s.DB.Owns}
	removed := copied
	if m.deleteExcluded {
		removed.Exclude = nil
	}
	if copied.HasFiles(m.from) || !removed.HasFiles(m.to) {
		return nil
	}
	return fmt.Errorf("%s: is empty, like %s; nothing was removed. It has no file that is not excluded; to remove everything, add --allow-empty", ui.Quote(source), like)
}

// directoryFS returns a directory of the tree as a file system.
func directoryFS(s *open.Session, entity int64) (fs.FS, error) {
	names, err := s.Tree.Path(entity)
	if err != nil {
		return nil, err
	}
	return fs.Sub(s.Tree.FS(), cmp.Or(strings.Join(names, "/"), "."))
}
