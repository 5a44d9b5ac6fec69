package files

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/nodes"
)

// maxPatch bounds the text of a patch, in bytes.
const maxPatch = 64 << 20

func newPatchCommand(e *cli.Env) *cobra.Command {
	var expected int64
	cmd := &cobra.Command{
		Use:   "patch FILE PATH PATCH",
		Short: "Change the attributes of a file or directory",
		Long: `Apply a merge patch (RFC 7396) to the attributes of the file or directory PATH and
print all of them: null removes a member, objects merge, anything else replaces.

PATCH is an object in JSON or DUST, or NAME=VALUE pairs as find --where takes them.
In a pair, a value that is valid JSON, such as 9.5, true or null, is stored as that. Any
other value is stored as the text that you typed, so write dates as in 2026-12-31.
Put double quotes around a name that has spaces. - reads PATCH from standard input.`,
		Example: `  stardust patch notes.stardust todo.txt 'owner=ada year=2026'
  stardust patch notes.stardust todo.txt '{owner ada tags [home urgent]}'
  stardust patch notes.stardust todo.txt '{"owner": null}'`,
		Args:    cli.RequireArguments(3, 3),
		GroupID: cli.GroupChange,
		RunE: func(cmd *cobra.Command, args []string) error {
			if expected < 0 {
				return ui.Usagef("--expect cannot be negative")
			}
			patch, err := readPatch(cmd.Context(), e, args[2])
			if err != nil {
				return err
			}
			defer patch.Close()
			return e.Write(cmd.Context(), args[0], false, func(s *open.Session) error {
				return patchNode(cmd.Context(), s, e, cli.CleanPath(args[1]), patch, expected)
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath, cli.CompleteNothing),
	}
	cmd.Flags().Int64Var(&expected, "expect", 0, "fail unless the node is at this revision (0: don't check)")
	return cmd
}

// readPatch reads a patch from an argument or from standard input.
func readPatch(ctx context.Context, e *cli.Env, text string) (*stardust.Document, error) {
	if text == "-" {
		data, err := io.ReadAll(io.LimitReader(cli.InterruptibleReader(ctx, e.In), maxPatch+1))
		if err != nil {
			return nil, ui.About("standard input", err)
		}
		if len(data) > maxPatch {
			return nil, fmt.Errorf("the patch is longer than %s", ui.Size(maxPatch))
		}
		text = string(data)
	}
	patch, err := cli.ParseAttributes(e, text)
	return patch, ui.About("the patch", err)
}

func patchNode(ctx context.Context, s *open.Session, e *cli.Env, path string, patch *stardust.Document, expected int64) error {
	r, err := nodes.Resolve(s.Tree, path)
	if err != nil {
		return err
	}
	if r.Entity == 0 {
		return ui.About("/", fmt.Errorf("the root directory has no attributes"))
	}
	attributes, err := nodes.Patch(s.DB.Tree().WithContext(ctx), r.Entity, patch, expected)
	if err != nil {
		return ui.About(cli.AbsolutePath(path), err)
	}
	defer attributes.Close()
	text, err := attributes.Indent()
	if err != nil {
		return err
	}
	e.Println(string(text))
	return nil
}
