package cli

import (
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/nodes"
)

// completer proposes values for one argument; args are those before it.
type completer func(e *Env, cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective)

// Complete returns a shell completion that uses one completer for each argument. The last completer
// serves all further arguments.
func Complete(e *Env, completers ...completer) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		e.Keys.Silent = true // nobody expects a question while typing
		return completers[min(len(args), len(completers)-1)](e, cmd, args, typed)
	}
}

// CompleteFile lets the shell complete local files.
func CompleteFile(*Env, *cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// CompleteLocal lets the shell complete a local path that is not a database.
func CompleteLocal(e *Env, cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return CompleteFile(e, cmd, args, typed)
}

// CompleteNothing offers no completions, for arguments that only the user knows.
func CompleteNothing(*Env, *cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveNoFileComp
}

// maxCompletions bounds how many names are proposed.
const maxCompletions = 500

// CompletePath proposes paths of the tree in the database that the first
// argument names. It never waits for the database and never complains.
func CompletePath(e *Env, cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	directive := cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
	typedDirectory, prefix := "", typed
	if i := strings.LastIndexByte(typed, '/'); i >= 0 {
		typedDirectory, prefix = typed[:i+1], typed[i+1:]
	}
	var names []string
	whole := true
	// What cannot be listed is not completed.
	local := *e
	local.Upstream = ""
	_ = local.Read(cmd.Context(), args[0], nil, func(s *open.Session) error {
		r, err := nodes.Resolve(s.Tree, CleanPath(typedDirectory))
		if err == nil {
			names, whole, err = completeInTree(s, r.Entity, prefix)
		}
		return err
	})
	for i := range names {
		names[i] = typedDirectory + names[i]
	}
	if whole && len(names) == 1 && !strings.HasSuffix(names[0], "/") {
		directive = cobra.ShellCompDirectiveNoFileComp
	}
	return names, directive
}

// completeInTree returns the names in a directory that begin with prefix; directories end in
// a slash. If there are more than maxCompletions, it returns the distinct continuations
// of their common prefix, which are not complete names: given only some names, a shell
// would mistake their common prefix for that of all.
func completeInTree(s *open.Session, directory int64, prefix string) (names []string, whole bool, err error) {
	for child, err := range childrenWithPrefix(s, directory, prefix) {
		if err != nil {
			return nil, true, err
		}
		if len(names) == maxCompletions {
			names, err = prefixContinuations(s, directory, prefix)
			return names, false, err
		}
		name := child.Name
		if IsDirectory(child) {
			name += "/"
		}
		if ui.Plain(name) {
			names = append(names, name)
		}
	}
	return names, true, nil
}

// childrenWithPrefix yields the children whose names begin with prefix.
func childrenWithPrefix(s *open.Session, directory int64, prefix string) iter.Seq2[stardust.Record, error] {
	return func(yield func(stardust.Record, error) bool) {
		if prefix != "" {
			r, err := s.Tree.Lookup(directory, prefix)
			if err == nil && !yield(r, nil) {
				return
			}
		}
		for child, err := range nodes.ChildrenAfter(s.Tree, directory, prefix) {
			if err == nil && !strings.HasPrefix(child.Name, prefix) || !yield(child, err) {
				return
			}
		}
	}
}

// prefixContinuations returns the common prefix of the names that begin with prefix, once for each
// letter that follows it, with that letter appended. It reads one name per letter.
func prefixContinuations(s *open.Session, directory int64, prefix string) ([]string, error) {
	var found []string
	for len(found) < 2 {
		found = found[:0]
		if _, err := s.Tree.Lookup(directory, prefix); prefix != "" && err == nil {
			found = append(found, prefix)
		}
		for at := prefix; len(found) < maxCompletions; {
			next, err := firstName(nodes.ChildrenAfter(s.Tree, directory, at))
			if err != nil || !strings.HasPrefix(next, prefix) || next == "" {
				if len(found) == 0 {
					return nil, err
				}
				break
			}
			_, size := utf8.DecodeRuneInString(next[len(prefix):])
			branch := next[:len(prefix)+size]
			if ui.Plain(branch) {
				found = append(found, branch)
			}
			at = branch + string(utf8.MaxRune) + "\xff" // after all names with this prefix
		}
		if len(found) == 1 {
			prefix = found[0]
		} else if len(found) == 0 {
			return nil, nil
		}
	}
	return found, nil
}

// firstName returns the first name of a listing, or none.
func firstName(children iter.Seq2[stardust.Record, error]) (string, error) {
	for child, err := range children {
		return child.Name, err
	}
	return "", nil
}
