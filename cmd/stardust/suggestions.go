package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust"
)

// suggestCommands tells cobra which command to suggest for the verbs that users know from git, from the shell and from
// other backup programs.
func suggestCommands(root *cobra.Command) {
	verbs := map[string]string{
		"create": "init new", "put": "add write upload insert touch commit save", "import": "add commit save snapshot rsync sync",
		"push": "sync", "pull": "sync fetch rebase replay", "export": "extract download checkout", "get": "download",
		"tar": "archive zip", "untar": "unzip", "cat": "read less more head tail type show", "stat": "show attributes attrs",
		"ls": "list dir ll", "find": "search grep locate query where filter count", "info": "status remote df stats", "du": "size",
		"log": "snapshots revisions history versions blame reflog changes", "tag": "tags", "branch": "branches worktree stash switch",
		"restore": "checkout reset rollback undelete recover", "undo": "revert reset rollback", "cp": "copy", "mv": "move rename",
		"patch": "set label annotate xattr", "rm": "remove delete del unlink rmdir", "key": "passwd encrypt",
		"forget": "purge erase shred wipe expire policy retention prune", "compact": "vacuum shrink repack clean prune",
		"check": "verify scrub repair fix",
	}
	for _, cmd := range root.Commands() {
		cmd.SuggestFor = strings.Fields(verbs[cmd.Name()])
	}
}

// withDashAdvice explains the error of a long flag that was typed with one dash, as the shell's find has them.
func withDashAdvice(cmd *cobra.Command, err error) error {
	unknown, isUnknown := errors.AsType[*pflag.NotExistError](err)
	if isUnknown && cmd.Flags().Lookup(unknown.GetSpecifiedShortnames()) != nil {
		return fmt.Errorf("%w; did you mean --%s?", err, unknown.GetSpecifiedShortnames())
	}
	return err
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
