package past

import (
	"context"
	"errors"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/ignore"
)

// purgeArgument is an argument of --path or --pattern. Their order matters, since the last one that matches decides.
type purgeArgument struct {
	text      string
	isPattern bool
}

// purgeFlag implements pflag.Value for --path or --pattern, which share one list.
type purgeFlag struct {
	all       *[]purgeArgument
	isPattern bool
}

func (f purgeFlag) Set(text string) error {
	if text == "" { // probably a shell variable that is not set
		return errors.New("is empty")
	}
	*f.all = append(*f.all, purgeArgument{text, f.isPattern})
	return nil
}

func (purgeFlag) String() string { return "" }

func (purgeFlag) Type() string { return "stringArray" }

// patterns returns the patterns to purge, from --path and --pattern.
func (f *forgetCommand) patterns(ctx context.Context, db *stardust.DB) (patterns []string, err error) {
	for _, one := range f.paths {
		pattern := one.text
		if !one.isPattern {
			pattern, err = patternOfPath(ctx, db, one.text)
		}
		if err != nil {
			return nil, err
		}
		patterns = append(patterns, pattern)
	}
	return patterns, nil
}

// patternOfPath returns the pattern that matches only the path in an argument of --path. It refuses an argument that
// would do more as a pattern, since its user would believe a secret to be gone from places that still have it.
func patternOfPath(ctx context.Context, db *stardust.DB, argument string) (string, error) {
	path := cli.AbsolutePath(cli.CleanPath(argument))
	exact := cli.ExactPatternFor(path)
	if strings.HasSuffix(argument, "/") && path != "/" {
		exact += "/"
	}
	if exact == argument {
		return exact, nil
	}
	doesMore, err := matchesOtherFiles(ctx, db, strings.TrimPrefix(argument, "!"), exact)
	if err != nil || !doesMore {
		return exact, err
	}
	flag, value := cli.PurgeFlagFor(path)
	return "", ui.Usagef("--path %s means only %s, but as a pattern it would match other files, so nothing was erased; for that path write %s %s, and for the pattern write --pattern %s",
		ui.ShellWord(argument), ui.Quote(path), flag, ui.ShellWord(value), ui.ShellWord(argument))
}

// matchesOtherFiles reports whether pattern would purge any file outside of the one path that the
// pattern exact names.
func matchesOtherFiles(ctx context.Context, db *stardust.DB, pattern, exact string) (bool, error) {
	if err := new(ignore.Rules).Add(pattern); err != nil {
		return false, nil
	}
	beneath := strings.TrimSuffix(exact, "/") + "/**"
	_, err := db.Purge(ctx, []string{pattern, "!" + exact, "!" + beneath}, &stardust.ForgetOptions{DryRun: true})
	switch {
	case errors.Is(err, stardust.StatusNotFound):
		return false, nil
	case errors.Is(err, stardust.StatusInvalidArgument): // the purge has found files, and refuses to remove them
		return true, nil
	}
	return err == nil, err
}
