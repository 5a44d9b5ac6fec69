package cli

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
)

// AddJSONFlag adds --json to a command that lists things.
func AddJSONFlag(cmd *cobra.Command, value *bool) {
	cmd.Flags().BoolVar(value, "json", false, "print JSON, one document per line")
}

// NodeJSON is a record with its path, as --json prints it: the path, and then the members of
// a record in the order of docs/reference/objects.md.
type NodeJSON struct {
	Path     string              `json:"path"`
	Entity   int64               `json:"entity"`
	Parent   int64               `json:"parent"`
	Revision int64               `json:"revision"`
	Name     string              `json:"name"`
	Kind     stardust.RecordKind `json:"kind"`
	Size     *int64              `json:"size,omitempty"`
	Digest   *stardust.Digest    `json:"digest,omitempty"`
}

// NewNode returns the JSON form of the record at a clean path.
func NewNode(path string, r stardust.Record) NodeJSON {
	n := NodeJSON{
		Path: AbsolutePath(path), Entity: r.Entity, Parent: r.Parent, Revision: r.Revision,
		Name: r.Name, Kind: r.Kind,
	}
	if r.Kind == stardust.KindFile {
		n.Size, n.Digest = &r.Size, &r.Digest
	}
	return n
}
