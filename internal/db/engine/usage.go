package engine

import (
	"cmp"
	"iter"
	"strings"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Usage is the space that a set of files takes. The root package's Usage documents the fields.
type Usage struct {
	Path                           string
	Files, Logical, Unique, Stored int64
}

// MeasureUsage adds up the space of the files in a walk: in total, and for each top-level directory of the walk.
// read must show the same revision as the walk. The first error ends the measurement.
func MeasureUsage(read tree.Reader, walk iter.Seq2[tree.Step, error]) (total Usage, directories []Usage, err error) {
	m := usageMeter{read: read, chunks: make(lastDirectoryByRow), payloads: make(lastDirectoryByRow)}
	for step, err := range walk {
		if err == nil {
			err = m.add(step)
		}
		if err != nil {
			return Usage{}, nil, err
		}
	}
	if err := m.flush(); err != nil {
		return Usage{}, nil, err
	}
	return m.total, m.directories, nil
}

// filesPerRead is the number of files whose chunks a usageMeter looks up in one read transaction.
const filesPerRead = 1024

// usageMeter adds up the space of the files in a walk.
type usageMeter struct {
	read        tree.Reader
	total       Usage
	directories []Usage
	// pending has the files that have not been counted yet.
	pending []meteredFile
	// chunks and payloads record the rows that have been counted. payloads has only payloads of several chunks.
	chunks, payloads lastDirectoryByRow
}

type meteredFile struct {
	tree.Step
	directoryIndex int // one-based index into usageMeter.directories; zero for a top-level file
}

// lastDirectoryByRow maps a row id to the last directory in which the row was counted, as in
// meteredFile.directoryIndex.
type lastDirectoryByRow map[int64]int

// count records that a row is used in a directory. It reports whether the row is new to the total, and whether it
// is new to the directory.
func (c lastDirectoryByRow) count(row int64, directory int) (inTotal, inDirectory bool) {
	last, known := c[row]
	c[row] = max(last, directory)
	return !known, directory > last
}

func (m *usageMeter) add(step tree.Step) error {
	nested := strings.Contains(step.Path, "/")
	switch {
	case step.Node.File && nested:
		m.pending = append(m.pending, meteredFile{step, len(m.directories)})
	case step.Node.File:
		m.pending = append(m.pending, meteredFile{step, 0})
	case !nested && step.Path != "":
		m.directories = append(m.directories, Usage{Path: step.Path})
	}
	if len(m.pending) < filesPerRead {
		return nil
	}
	return m.flush()
}

// flush counts the pending files.
func (m *usageMeter) flush() error {
	files := m.pending
	m.pending = m.pending[:0]
	rows := make([]int64, len(files))
	for i := range files {
		rows[i] = files[i].Node.Payload
	}
	return m.read(func(view *catalog.View) error {
		only, err := view.SingleChunksOf(rows)
		for i := 0; err == nil && i < len(files); i++ {
			err = m.addFile(view, &files[i], &only[i])
			if payload.IsDamage(err) {
				err = &status.Error{Status: status.EvaluationFailed, Message: tree.Quote(cmp.Or(files[i].Path, files[i].Node.Name)), Err: err}
			}
		}
		return err
	})
}

// addFile counts one file. only is the file's single chunk, or has a zero ID if the chunks must be looked up.
func (m *usageMeter) addFile(view *catalog.View, f *meteredFile, only *catalog.Chunk) error {
	m.total.Files++
	m.total.Logical += f.Node.Size
	if f.directoryIndex > 0 {
		m.directories[f.directoryIndex-1].Files++
		m.directories[f.directoryIndex-1].Logical += f.Node.Size
	}
	if only.ID != 0 {
		m.addChunk(only, f.directoryIndex)
		return nil
	}
	if inTotal, inDirectory := m.payloads.count(f.Node.Payload, f.directoryIndex); !inTotal && !inDirectory {
		return nil
	}
	p, _, err := view.FindPayload(f.Node.Payload)
	for at := int64(0); err == nil && at < p.Size; {
		var chunks []catalog.Chunk
		chunks, at, err = payload.SegmentChunks(view, &p, at)
		for i := range chunks {
			m.addChunk(&chunks[i], f.directoryIndex)
		}
	}
	return err
}

func (m *usageMeter) addChunk(c *catalog.Chunk, directory int) {
	inTotal, inDirectory := m.chunks.count(c.ID, directory)
	if inTotal {
		m.total.Unique += c.Size
		m.total.Stored += c.LocalBytes()
	}
	if inDirectory {
		m.directories[directory-1].Unique += c.Size
		m.directories[directory-1].Stored += c.LocalBytes()
	}
}
