package files

import (
	"encoding/json"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
)

// nodeDetails is what the stat command shows of a node beyond its record.
type nodeDetails struct {
	cli.NodeJSON
	Time       time.Time       `json:"time,omitzero"`
	Chunks     int64           `json:"chunks,omitempty"`
	Versions   int             `json:"versions"`
	Attributes json.RawMessage `json:"attributes,omitempty"`
}

func newStatCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	var asJSON bool
	var size cli.SizeFormat
	cmd := &cobra.Command{
		Use:   "stat FILE PATH...",
		Short: "Show details of files and directories",
		Long: `Show the record of files and directories, when they last changed, how many chunks
and versions they have, and, in the latest state, their attributes.`,
		Example: `  stardust stat notes.stardust todo.txt`,
		Args:    cli.RequireArguments(2, -1),
		GroupID: cli.GroupLook,
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.Read(cmd.Context(), args[0], at.ForPaths(args[1:]...), func(s *open.Session) error {
				for i, path := range args[1:] {
					d, err := detailsOf(s, cli.CleanPath(path), !at.IsSet)
					if err != nil {
						return err
					}
					if asJSON {
						err = e.PrintJSON(d)
					} else {
						if i > 0 {
							e.Println("")
						}
						d.print(e, s, &size)
					}
					if err != nil {
						return err
					}
				}
				return nil
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cli.AddAtFlag(cmd, &at)
	cli.AddJSONFlag(cmd, &asJSON)
	size.AddFlags(cmd)
	return cmd
}

// detailsOf collects what there is to know about a node.
func detailsOf(s *open.Session, path string, latest bool) (nodeDetails, error) {
	r, err := cli.ResolvePath(s, path)
	if err != nil {
		return nodeDetails{}, err
	}
	d := nodeDetails{NodeJSON: cli.NewNode(path, r)}
	if r.Entity == 0 { // the root is not stored
		return d, nil
	}
	if d.Time, err = cli.CommitTime(s, r.Revision); err != nil {
		return d, err
	}
	versions, err := core.Tree(s.Tree).CountVersions(r.Entity)
	if err != nil {
		return d, err
	}
	d.Versions = int(versions)
	if !cli.IsDirectory(r) {
		for _, err := range core.Tree(s.Tree).Chunks(r.Digest) {
			if err != nil {
				return d, err
			}
			d.Chunks++
		}
	}
	if latest {
		attributes, err := nodes.LatestAttributes(s.DB, r.Entity)
		if err != nil {
			return d, err
		}
		defer attributes.Close()
		d.Attributes, err = attributes.JSON()
		return d, err
	}
	return d, nil
}

func (d *nodeDetails) print(e *cli.Env, s *open.Session, size *cli.SizeFormat) {
	e.Printf("path        %s\n", e.Name(d.Path))
	e.Printf("kind        %s\n", d.Kind)
	e.Printf("entity      %d\n", d.Entity)
	if d.Entity == 0 {
		return
	}
	e.Printf("parent      %d\n", d.Parent)
	e.Printf("revision    %d\n", d.Revision)
	e.Printf("changed     %s\n", cli.RevisionTimestamp(s, d.Revision, d.Time))
	if d.Kind == stardust.KindFile {
		e.Printf("size        %s\n", size.Format(e, *d.Size))
		e.Printf("digest      %s\n", *d.Digest)
		e.Printf("chunks      %d\n", d.Chunks)
	}
	e.Printf("versions    %d\n", d.Versions)
	if d.Attributes != nil {
		e.Printf("attributes  %s\n", d.Attributes)
	}
}
