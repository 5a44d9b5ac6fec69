package demo

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// How much the demo copies of a directory, and the disk image that it adds.
const (
	maxSampleFiles = 3000
	maxSampleBytes = 64 << 20
	imageSize      = 16 << 20
	imageName      = "disk.img"
	imageCopy      = "disk-copy.img"
)

// editLine is what the demo writes at the beginning of the files that it edits.
const editLine = "This line is new in the second version.\n"

// samples are the files that the demo plays with: copies of real ones, in a
// directory of its own.
type samples struct {
	dir    string
	origin string   // where the files came from, in words
	files  []string // paths below dir, sorted, without the disk image

	edited  []string
	renamed string
	removed string
}

// newSamples copies the files of a directory, or writes some when source is empty.
func newSamples(ctx context.Context, dir, source string) (*samples, error) {
	p := &samples{dir: dir, origin: "the demo's own"}
	if err := os.Mkdir(dir, 0o777); err != nil {
		return nil, err
	}
	if source != "" {
		p.origin = ui.Quote(source)
		if err := p.copy(ctx, source); err != nil {
			return nil, err
		}
	}
	if len(p.files) < 8 {
		if err := p.generate(); err != nil {
			return nil, err
		}
	}
	slices.Sort(p.files)
	p.chooseFilesToChange()
	return p, p.write(imageName, randomDiskImage())
}

// chooseFilesToChange picks the files that the demo edits, renames and removes, spread over the tree.
func (p *samples) chooseFilesToChange() {
	part := func(i int) string { return p.files[i*len(p.files)/8] }
	p.edited = []string{part(1), part(3), part(5)}
	p.renamed, p.removed = part(2), part(6)
}

// copy copies regular files up to the bounds, except what programs generate.
func (p *samples) copy(ctx context.Context, source string) error {
	root, err := os.OpenRoot(source)
	if err != nil {
		return err
	}
	defer root.Close()
	total := int64(0)
	return fs.WalkDir(root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			return nil // what can't be read is left out
		case entry.IsDir() && name != "." && (entry.Name()[0] == '.' || entry.Name() == "node_modules" || entry.Name() == "bin"):
			return fs.SkipDir
		case !entry.Type().IsRegular():
			return nil
		}
		info, err := entry.Info()
		if err != nil || info.Size() > maxSampleBytes/8 {
			return nil
		}
		if total += info.Size(); total > maxSampleBytes || len(p.files) == maxSampleFiles {
			return fs.SkipAll
		}
		data, err := root.ReadFile(filepath.FromSlash(name))
		if err != nil {
			return nil
		}
		p.files = append(p.files, name)
		return p.write(name, data)
	})
}

// generate writes sample files, for a demo that has no directory to copy.
func (p *samples) generate() error {
	for i := range 24 {
		name := fmt.Sprintf("essays/%d/chapter-%02d.txt", 2024+i/8, i%8+1)
		var text strings.Builder
		for line := range 40 + 7*i {
			fmt.Fprintf(&text, "Line %d of chapter %d, which is about number %d.\n", line+1, i+1, (i+3)*(line+7))
		}
		p.files = append(p.files, name)
		if err := p.write(name, []byte(text.String())); err != nil {
			return err
		}
	}
	return nil
}

// edit makes the second version of the files.
func (p *samples) edit() error {
	for _, name := range p.edited {
		data, err := os.ReadFile(filepath.Join(p.dir, filepath.FromSlash(name)))
		if err == nil {
			err = p.write(name, append([]byte(editLine), data...))
		}
		if err != nil {
			return err
		}
	}
	data := randomDiskImage()
	if err := p.write(imageCopy, data); err != nil {
		return err
	}
	data = slices.Insert(data, len(data)/2, bytes.Repeat([]byte("news"), 1<<10)...)
	return errors.Join(p.write(imageName, data), p.write("NEWS", []byte("This file is new.\n")))
}

func (p *samples) write(name string, data []byte) error {
	localPath := filepath.Join(p.dir, filepath.FromSlash(name))
	if err := os.MkdirAll(filepath.Dir(localPath), 0o777); err != nil {
		return err
	}
	return os.WriteFile(localPath, data, 0o666)
}

// totalBytes returns how many bytes the files have by now.
func (p *samples) totalBytes() (total int64) {
	_ = filepath.WalkDir(p.dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			if info, err := entry.Info(); err == nil {
				total += info.Size()
			}
		}
		return nil
	})
	return total
}

// smallDirectory returns the directory that looks best in the output of tree: one with around ten
// nodes.
func (p *samples) smallDirectory() string {
	nodes := make(map[string]int)
	for _, name := range p.files {
		for at := path.Dir(name); at != "."; at = path.Dir(at) {
			nodes[at]++
		}
	}
	best, score := "/", 1<<30
	for name, n := range nodes {
		d := max(n-10, 10-n)
		if d < score || d == score && name < best {
			best, score = name, d
		}
	}
	return best
}

// randomDiskImage returns as many random bytes as the disk image has.
func randomDiskImage() []byte {
	data := make([]byte, imageSize)
	random := rand.NewChaCha8([32]byte([]byte("the disk image of stardust demo.")))
	_, _ = random.Read(data)
	return data
}
