package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// directory times the command line in one large directory. The bars are for a million entries.
func directory(b *bench) error {
	program, path := filepath.Join(b.dir, "stardust"), filepath.Join(b.dir, "directory.stardust")
	if _, err := timedCommand(b.command("go", "build", "-o", program, "./cmd/stardust")); err != nil {
		return err
	}
	db, err := openDB(path)
	if err != nil {
		return err
	}
	defer os.Remove(path)
	_, err = makeFiles(db, b.objects)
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
	details := fmt.Sprintf("%d entries", b.objects)
	b.add(row{what: "completion in a large directory, seconds", ratio: median(took[0].wall), bar: 0.2, atMost: true, details: details})
	b.add(row{what: "ls of a large directory, seconds", ratio: median(took[1].wall), bar: 5, atMost: true, details: details})
	return nil
}
