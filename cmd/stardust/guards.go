package main

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// allowEmptyFlag adds the flag that turns the guard against an empty source off.
func allowEmptyFlag(cmd *cobra.Command, allow *bool, source string) {
	cmd.Flags().BoolVar(allow, "allow-empty", false, "with --delete, go on although "+source+" has no files")
}

// guards returns those of an import into a database.
func (im *importing) guards(e *env, file string) stardust.Guards {
	g := stardust.Guards{
		Refuse: []string{stardust.CodeEmptySource}, AllowEmpty: im.allowEmpty, OwnDirs: ownDirs(e, file),
		SpareOtherHosts: e.Upstream != "",
		Warning:         func(err error) { e.Warn("warning: %s", ui.Explain(err)) },
	}
	switch {
	case im.strict:
		g.Refuse = stardust.AllGuards()
	case e.UsesBucket(file):
		g.Refuse = append(g.Refuse, stardust.CodeOtherHost)
	}
	return g
}

// isRefusal reports whether a guard has kept a transfer from beginning.
func isRefusal(err error) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && e.Code != stardust.CodeUnfinishedRun && slices.Contains(stardust.AllGuards(), e.Code)
}

// ownDirs returns the local directories in which a command's database lives, without links in their
// paths: its bucket, and the cache of replicas. As with a database's file, an import never stores
// them, and an export never changes them.
func ownDirs(e *env, file string) (dirs []string) {
	places := []string{e.Upstream}
	if e.UsesBucket(file) {
		places = append(places, file)
		cache, err := open.ReplicasDir()
		if err == nil {
			dirs = append(dirs, localfs.Resolved(cache))
		}
	}
	for _, place := range places {
		dir := open.LocalDir(place)
		if dir != "" {
			dirs = append(dirs, localfs.Resolved(dir))
		}
	}
	return dirs
}
