package main

import (
	"context"
	"errors"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/transfer/ignore"
)

// purged is an argument of --path or --pattern. Their order matters, since the last one that matches decides.
type purged struct {
	text      string
	isPattern bool // it is never taken for a stored path
}

// purgeFlag implements pflag.Value for one of the two flags.
type purgeFlag struct {
	all       *[]purged
	isPattern bool
}

func (f purgeFlag) Set(text string) error {
	*f.all = append(*f.all, purged{text, f.isPattern})
	return nil
}

func (purgeFlag) String() string { return "" }

func (purgeFlag) Type() string { return "stringArray" }

// patterns returns those of the purge.
func (f *forget) patterns(ctx context.Context, e *env, db *stardust.DB) (patterns []string, err error) {
	for _, one := range f.paths {
		pattern := one.text
		if !one.isPattern {
			pattern, err = pathOrPattern(ctx, e, db, one.text)
		}
		if err != nil {
			return nil, err
		}
		patterns = append(patterns, pattern)
	}
	return patterns, nil
}

// pathOrPattern returns the pattern for an argument of --path. Other people choose the names of files, so a stored
// path can look like a pattern. It then means that file, and is refused if its wildcards match others.
// One without wildcards that matches others stays a pattern, since scripts rely on a name matching in every directory.
func pathOrPattern(ctx context.Context, e *env, db *stardust.DB, argument string) (string, error) {
	path := "/" + strings.TrimPrefix(localname.Stored(argument), "/")
	exact := patternOf(path)
	if exact == argument {
		return argument, nil
	}
	stored, err := wasStored(ctx, db, path)
	if err != nil || !stored {
		return argument, err
	}
	others, err := matchesOthers(ctx, db, strings.TrimPrefix(argument, "!"), exact)
	if err != nil || !others {
		return exact, err
	}
	if !strings.ContainsAny(argument, "*?[") {
		e.Warn("warning: --path %s is taken as a pattern, and matches other files than %s; for that path alone write --path %s",
			ui.ShellWord(argument), ui.Quote(path), ui.ShellWord(exact))
		return argument, nil
	}
	return "", ui.Usagef("--path %s is both a stored path and a pattern for other files, so nothing was erased; for that path write --path %s, and for the pattern write --pattern %s",
		ui.ShellWord(argument), ui.ShellWord(exact), ui.ShellWord(argument))
}

// wasStored reports whether some revision has a path. With a slash at its end, it must be that of a directory.
func wasStored(ctx context.Context, db *stardust.DB, path string) (bool, error) {
	names, err := tree.SplitPath(path)
	if err != nil || len(names) == 0 || strings.Contains(path, "//") {
		return false, nil
	}
	versions, err := history.Versions(ctx, db, path, history.Scope{})
	for i := range versions {
		if versions[i].Kind == stardust.KindDirectory || !strings.HasSuffix(path, "/") {
			return true, nil
		}
	}
	return false, err
}

// matchesOthers reports whether a pattern would purge anything outside of what an exact one does.
func matchesOthers(ctx context.Context, db *stardust.DB, pattern, exact string) (bool, error) {
	if err := new(ignore.Rules).Add(pattern); err != nil {
		return false, nil
	}
	beneath := strings.TrimSuffix(exact, "/") + "/**"
	_, err := db.Purge(ctx, []string{pattern, "!" + exact, "!" + beneath}, &stardust.ForgetOptions{DryRun: true})
	switch {
	case errors.Is(err, stardust.StatusNotFound):
		return false, nil
	case errors.Is(err, stardust.StatusInvalidArgument): // it has found files, and refuses to take them
		return true, nil
	}
	return err == nil, err
}
