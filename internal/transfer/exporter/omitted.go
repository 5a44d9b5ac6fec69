package exporter

import (
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/transfer"
)

// filter removes the metadata of a node that the export does not restore, and notes what that is.
func (ex *exporter) filter(node *Node) {
	if ex.numericOwners && node.Attributes.Owner != nil {
		node.Attributes.Owner = &attributes.Owner{UID: node.Attributes.Owner.UID, GID: node.Attributes.Owner.GID}
	}
	if ex.replaceMetadata && node.Attributes.HasMode {
		node.access = &access{node.Attributes.FileMode() & setID, node.Attributes.Xattrs}
	}
	node.omitted = ex.preserve.OmitsOf(&node.Attributes, node.File, &ex.Owners)
	if link := node.Attributes.Link; link != "" && !ex.preserve.HardLinks {
		if ex.linksSeen[link] {
			node.omitted.HardLinks = 1
		}
		ex.linksSeen[link] = true
	}
	ex.preserve.FilterNode(&node.Attributes, node.File)
}

// countOmitted reports what a node lacks, once it is written.
func (ex *exporter) countOmitted(node *Node) {
	ex.Update(func(r *transfer.Report) {
		r.Omitted.Add(node.omitted)
		if ex.preserve.Owner && node.File && node.Attributes.Owner == nil {
			r.Ownerless++
		}
	})
}
