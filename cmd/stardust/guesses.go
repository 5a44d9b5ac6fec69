package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust"
)

// This file answers the commands, flags and patterns that users know from the manual's verbs, from git, from the
// shell and from other backup programs. An answer names our way, and runs nothing.
//
// Do not extend the tables: people rarely repeat each other's guesses. A usage error prints the command's examples, so
// improve those instead.

// guess is some words that mean one thing, separated by spaces, and the way to do that here.
type guess struct{ words, way string }

// wayOf returns the way of the first guess that has a word, or "".
func wayOf(guesses []guess, word string) string {
	for _, g := range guesses {
		if slices.Contains(strings.Fields(g.words), word) {
			return g.way
		}
	}
	return ""
}

// commandGuesses returns the guesses at the subcommands of a group.
func commandGuesses(group *cobra.Command) []guess {
	if group.Name() == "key" {
		return []guess{{"passwd change-passphrase", "add, and then remove"}}
	}
	if group.HasParent() {
		return nil
	}
	return []guess{
		{"init new", "create"},
		{"add store write upload insert touch", "put for a file, or import for a directory"},
		{"commit save", "put or import, since every change is a commit at once"},
		{"snapshot rsync", "import FILE DIR --into / --delete"},
		{"sync", "import for a local directory, or push and pull for a bucket"},
		{"fetch", "pull"},
		{"rebase replay", "pull --replay FILE"},
		{"remote remotes", "info FILE, which lists them as places"},
		{"extract download", "export or get"},
		{"archive zip", "tar"},
		{"unzip", "untar"},
		{"read less more head tail type", "cat"},
		{"show", "cat for content, stat for details, or diff for a revision"},
		{"list dir", "ls or log"},
		{"ll", "ls -l"},
		{"search grep locate query where filter", "find, with --name or --where"},
		{"count wc", "find --count"},
		{"status", "info FILE, or diff FILE DIR PATH for what an import would change"},
		{"df size stats", "du or info"},
		{"snapshots revisions", "log or tag"},
		{"history versions blame reflog changes", "log FILE PATH"},
		{"tags", "tag"},
		{"branches worktree stash", "branch"},
		{"checkout switch", "export for the local disk, restore for an earlier state, or branch"},
		{"reset rollback", "restore FILE PATH --at REVISION, or undo"},
		{"undelete recover", "restore FILE PATH --deleted"},
		{"revert", "undo"},
		{"copy", "cp within the database, put into it, or get out of it"},
		{"move rename", "mv"},
		{"set label annotate setfattr xattr", "patch"},
		{"attributes attrs getfattr", "stat"},
		{"remove delete del unlink rmdir", "rm, which keeps the history"},
		{"purge", "forget FILE --path PATH, which drops it from every revision"},
		{"erase shred wipe", "forget FILE --path PATH --compact, which drops it from every revision for good"},
		{"expire policy retention", "forget, with rules such as --keep-daily 7, and --dry-run to try them"},
		{"prune", "forget FILE --keep-daily 7 --compact, or only compact FILE"},
		{"vacuum shrink repack clean", "compact"},
		{"verify scrub", "check"},
		{"repair mend fix", "check --repair FILE"},
		{"encrypt", "create --encrypt, or clone FILE NEW --encrypt"},
		{"passwd", "key"},
		{"umount unmount", "Ctrl-C where mount runs, or the system's umount"},
	}
}

// flagGuesses returns the guesses at a command's flags, without their dashes.
func flagGuesses(command string) []guess {
	return map[string][]guess{
		"ls": {
			{"a A all", "ls leaves out no name, and -l adds the details"},
			{"R recursive", "tree and find list all that is beneath a directory"},
			{"deleted", "find --deleted lists the deleted files"},
			{"t S r sort", "find --order-by sorts"},
			{"d", "stat describes a directory itself"},
			{"1", "ls prints one name a line anyway"},
		},
		"tree":   {{"L", "--depth limits the levels"}, {"a", "tree leaves out no name"}},
		"find":   {{"time newer", "--since finds recent files"}, {"axdepth", "tree --depth limits the levels"}},
		"du":     {{"d max-depth", "-s prints only the total"}},
		"put":    {{"r R recursive", "import stores a directory"}},
		"get":    {{"r R recursive", "export copies a directory"}, {"f force", "--replace overwrites the local file"}},
		"cp":     {{"r R a p recursive", "cp copies directories and attributes without a flag"}},
		"mv":     {{"f force", "--replace overwrites the destination"}},
		"rm":     {{"R", "-r removes directories"}, {"cached", "rm never touches the local disk"}},
		"import": {{"r R a recursive", "import takes all that is in DIR without a flag"}},
		"export": {{"r R a recursive", "export writes all that is in PATH without a flag"}, {"f force", "--replace overwrites local files"}},
		"log":    {{"p patch stat", "diff shows what a revision changed"}, {"limit max-count", "-n limits the entries"}},
		"branch": {{"D", "--delete --force removes an unmerged branch"}, {"a l list", "branch FILE lists the branches"}, {"m move", "mv renames a branch"}},
		"tag":    {{"l list", "tag FILE lists the tags"}},
		"merge":  {{"abort", "a merge is whole or absent, and undo takes one back"}},
		"pull":   {{"rebase", "--replay puts the file's own commits after the bucket's"}},
	}[command]
}

// withFlagAdvice adds our way to the error of an unknown flag, if there is one.
func withFlagAdvice(cmd *cobra.Command, err error) error {
	unknown, isUnknown := errors.AsType[*pflag.NotExistError](err)
	if !isUnknown {
		return err
	}
	name, letters := unknown.GetSpecifiedName(), unknown.GetSpecifiedShortnames()
	if cmd.Flags().Lookup(letters) != nil { // one dash, as the shell's find has
		return fmt.Errorf("%w; did you mean --%s?", err, letters)
	}
	guesses := flagGuesses(strings.TrimPrefix(cmd.CommandPath(), "stardust "))
	way := cmp.Or(wayOf(guesses, letters), wayOf(guesses, name))
	if way == "" {
		return err
	}
	return fmt.Errorf("%w; %s", err, way)
}

// patternAdvice returns what to add to the error of a command that has not found a path, if that path looks like a pattern.
func patternAdvice(cmd *cobra.Command, err error) string {
	args := cmd.Flags().Args()
	isPattern := func(arg string) bool { return strings.ContainsAny(arg, "*?") }
	if !errors.Is(err, stardust.StatusNotFound) || cmd.Name() == "forget" || len(args) < 2 || !slices.ContainsFunc(args[1:], isPattern) {
		return ""
	}
	return "; a PATH is taken as it is, and stardust find FILE --name takes a pattern"
}
