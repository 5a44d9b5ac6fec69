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

// Usage is the space that some files take. The root package's Usage describes the fields.
type Usage struct {
	Path                           string
	Files, Logical, Unique, Stored int64
}

// MeasureUsage adds up the files of a walk: all of them, and those of each directory at the walk's top.
// read must show the revision of the walk. The first error ends the measurement.
func MeasureUsage(read tree.Reader, walk iter.Seq2[tree.Step, error]) (total Usage, directories []Usage, err error) {
	m := meter{read: read, chunks: make(counted), payloads: make(counted)}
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
	return m.total, m.parts, nil
}

// meteredAtOnce is how many files get their chunks from one read transaction.
const meteredAtOnce = 1024

// meter adds up the files of a walk.
type meter struct {
	read  tree.Reader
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
	return m.read(func(view *catalog.View) error {
		only, err := view.OnlyChunks(rows)
		for i := 0; err == nil && i < len(files); i++ {
			err = m.addFile(view, &files[i], &only[i])
			if payload.IsDamage(err) {
				err = &status.Error{Status: status.EvaluationFailed, Message: tree.Quote(cmp.Or(files[i].Path, files[i].Node.Name)), Err: err}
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
