package stardust

import (
	"cmp"
	"context"
	"strings"

	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Usage is the space that the files at and beneath a node take. Sizes are in bytes.
type Usage struct {
	// Path is relative to the node that was measured: empty, or the name of a directory in it.
	Path    string `json:"path"`
	Files   int64  `json:"files"`
	Logical int64  `json:"logical"` // of the files
	Unique  int64  `json:"unique"`  // of their distinct chunks
	Stored  int64  `json:"stored"`  // of those chunks in the file, after any compression
}

// Usage measures a file or directory, and each directory in it, in name order. A shared chunk
// counts in each of those that uses it, and once in the total. It costs little more than
// [Tree.Walk], and about 40 bytes of memory for each distinct chunk.
//
// Its errors are those of [Tree.Walk]. The first damage ends it.
func (v Tree) Usage(entity int64) (total Usage, directories []Usage, err error) {
	pinned, unpin, err := v.Pin()
	if err != nil {
		return Usage{}, nil, withOp(opWalk, err)
	}
	defer unpin()
	m := meter{tree: pinned, chunks: make(counted), payloads: make(counted)}
	for step, err := range pinned.walk(entity) {
		if err == nil {
			err = m.add(step)
		}
		if err != nil {
			return Usage{}, nil, withOp(opWalk, err)
		}
	}
	if err := m.flush(); err != nil {
		return Usage{}, nil, withOp(opWalk, err)
	}
	return m.total, m.parts, nil
}

// meteredAtOnce is how many files get their chunks from one read transaction.
const meteredAtOnce = 1024

// meter adds up the files of a walk.
type meter struct {
	tree  Tree
	total Usage
	parts []Usage
	// files have yet to be counted.
	files []meteredFile
	// payloads has only those of several chunks.
	chunks, payloads counted
}

type meteredFile struct {
	tree.Step
	part int // one-based position in parts; zero for a file that is in none
}

// counted has, by row, the last part in which something was counted.
type counted map[int64]int

// count notes a row, and reports whether it is new to the total and to a part.
func (c counted) count(row int64, part int) (inTotal, inPart bool) {
	last, known := c[row]
	c[row] = max(last, part)
	return !known, part > last
}

func (m *meter) add(step tree.Step) error {
	nested := strings.Contains(step.Path, "/")
	switch {
	case step.Node.File && nested:
		m.files = append(m.files, meteredFile{step, len(m.parts)})
	case step.Node.File:
		m.files = append(m.files, meteredFile{step, 0})
	case !nested && step.Path != "":
		m.parts = append(m.parts, Usage{Path: step.Path})
	}
	if len(m.files) < meteredAtOnce {
		return nil
	}
	return m.flush()
}

// flush counts the files that wait.
func (m *meter) flush() error {
	files := m.files
	m.files = m.files[:0]
	rows := make([]int64, len(files))
	for i := range files {
		rows[i] = files[i].Node.Payload
	}
	return m.tree.read(func(view *catalog.View) error {
		only, err := view.OnlyChunks(rows)
		for i := 0; err == nil && i < len(files); i++ {
			err = m.addFile(view, &files[i], &only[i])
			if payload.IsDamage(err) {
				err = damaged(err, "%s", tree.Quote(cmp.Or(files[i].Path, files[i].Node.Name)))
			}
		}
		return err
	})
}

// addFile counts a file, whose only chunk may be known.
func (m *meter) addFile(view *catalog.View, f *meteredFile, only *catalog.Chunk) error {
	m.total.Files++
	m.total.Logical += f.Node.Size
	if f.part > 0 {
		m.parts[f.part-1].Files++
		m.parts[f.part-1].Logical += f.Node.Size
	}
	if only.ID != 0 {
		m.addChunk(only, f.part)
		return nil
	}
	if inTotal, inPart := m.payloads.count(f.Node.Payload, f.part); !inTotal && !inPart {
		return nil
	}
	p, _, err := view.FindPayload(f.Node.Payload)
	for at := int64(0); err == nil && at < p.Size; {
		var chunks []catalog.Chunk
		chunks, at, err = payload.Run(view, &p, at)
		for i := range chunks {
			m.addChunk(&chunks[i], f.part)
		}
	}
	return err
}

func (m *meter) addChunk(c *catalog.Chunk, part int) {
	inTotal, inPart := m.chunks.count(c.ID, part)
	if inTotal {
		m.total.Unique += c.Size
		m.total.Stored += c.Kept()
	}
	if inPart {
		m.parts[part-1].Unique += c.Size
		m.parts[part-1].Stored += c.Kept()
	}
}

// UnfinishedBytes returns the size in bytes of what uploads have sent to a bucket without finishing,
// whether they were interrupted or are under way. The same upload would use it, and
// [ForgetOptions.Unnamed] frees it. It reads the rows of all chunks, and returns the errors of [DB.Info].
func (db *DB) UnfinishedBytes(ctx context.Context) (size int64, err error) {
	err = db.view(ctx, catalog.Live, true, func(v *catalog.View) (err error) {
		size, err = v.LooseBytes()
		return err
	})
	return size, withOp("info", err)
}
