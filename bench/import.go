package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
)

// importTree compares an import of a source tree with peers that store the same tree.
func importTree(b *bench) error {
	source, err := b.sourceTree()
	if err != nil {
		return err
	}
	size, err := treeSize(source)
	if err != nil {
		return err
	}
	for _, p := range []peer{restic, borg} {
		if !b.installed(p) {
			continue
		}
		ours, theirs, err := b.storeInTurns(p, source)
		if err != nil {
			return err
		}
		what := fmt.Sprintf("import of %s, %s", b.treeName(), p.terms())
		b.add(row{
			what: what + ", time of " + p.name, ratio: median(ratios(ours.wall, theirs.wall)), bar: 1, atMost: true,
			details: fmt.Sprintf("%.2f s and %.2f s for %s", median(ours.wall), median(theirs.wall), bytesText(int64(size))),
		})
		b.add(row{
			what: what + ", CPU of " + p.name, ratio: median(ratios(ours.cpu, theirs.cpu)), bar: 1, atMost: true,
			details: fmt.Sprintf("%.2f s and %.2f s", median(ours.cpu), median(theirs.cpu)),
		})
	}
	return nil
}

// sourceTree returns the directory of the source tree.
func (b *bench) sourceTree() (string, error) {
	if b.tree != "" {
		return filepath.Abs(b.tree)
	}
	root, err := b.command("go", "env", "GOROOT").Output()
	return filepath.Join(strings.TrimSpace(string(root)), "src"), err
}

func (b *bench) treeName() string { return cmp.Or(b.tree, "Go's source tree") }

// importInto opens a database, imports into it and closes it. No file may fail.
func (b *bench) importInto(path string, source fs.FS, options *stardust.ImportOptions) (*stardust.TransferReport, error) {
	db, err := stardust.Open(path, &stardust.Options{
		Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}},
		Now:     func() time.Time { return time.Now().Add(time.Minute) }, // an import does not trust the times of fresh files
	})
	if err != nil {
		return nil, err
	}
	report, err := db.Tree().Import(b.ctx, source, 0, options)
	if err == nil && report.Failed > 0 {
		err = report.Problems[0].Err
	}
	return report, errors.Join(err, db.Close())
}
