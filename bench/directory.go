package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// directory times the command line in one large directory. It has ten times -objects entries; the
// goals are for a million.
func directory(b *bench) error {
	program, err := b.ourProgram()
	if err != nil {
		return err
	}
	path := filepath.Join(b.dir, "directory.stardust")
	db, err := openDB(path)
	if err != nil {
		return err
	}
	defer os.Remove(path)
	_, err = makeFiles(db, 10*b.objects)
	if err := errors.Join(err, db.Close()); err != nil {
		return err
	}
	complete := step{work: func() error {
		out, err := b.command(program, "__complete", "ls", path, "").Output()
		if err == nil && !bytes.HasPrefix(out, []byte("file-")) { // a completion never reports errors
			err = fmt.Errorf("the completion proposed no file: %q", out)
		}
		return err
	}}
	took, err := turns(b.ctx, b.rounds, complete, b.program(program, "ls", path))
	if err != nil {
		return err
	}
	details := fmt.Sprintf("%d entries", 10*b.objects)
	b.add(row{what: "completion in a large directory, seconds", ratio: median(took[0].wall), bar: 0.2, atMost: true, details: details})
	b.add(row{what: "ls of a large directory, seconds", ratio: median(took[1].wall), bar: 5, atMost: true, details: details})
	return nil
}
