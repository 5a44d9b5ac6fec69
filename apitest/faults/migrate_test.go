package faults

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// internal/testing/compat kills the migration of every recorded file. These files need its longest form.
func TestAMigrationSurvivesEveryPowerCut(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	t.Setenv(need.EncryptedVariable, "")
	for _, name := range []string{"version1", "tables4"} {
		packed, err := os.ReadFile(filepath.Join("..", "testdata", name+".stardust.gz"))
		kit.Must(t, err)
		unpacked, err := gzip.NewReader(bytes.NewReader(packed))
		kit.Must(t, err)
		data, err := io.ReadAll(unpacked)
		s := newSession(filepath.Join(need.FastDir(t), "db"))
		kit.Must(t, err, image{main: data}.write(s.path))
		var tape recorder
		access.SetHook(&s.options, tape.hook)
		kit.Must(t, s.open())
		for entry, err := range s.db.Tree().Walk("/") {
			kit.Must(t, err)
			if content, err := load(s.db, entry.Record.Digest); err == nil { // a directory has none
				s.payloads[entry.Record.Digest] = content
			}
		}
		state, err := stateOf(s.db, s.payloads)
		kit.Must(t, errors.Join(err, s.close()))

		r := recording{steps: []step{stepOpen()}, states: []string{state}, payloads: s.payloads}
		disk, dir := crashDisk{main: crashFile{durable: data}, created: true, named: true}, need.FastDir(t)
		kinds := crashKinds(rand.New(rand.NewPCG(1, 2)))
		for n, op := range tape.ops {
			disk.run(op)
			for _, kind := range []string{"unsynced dropped", "random sectors"} {
				if err := r.verify(dir, disk.cut(kinds[kind]), 0, 0); err != nil {
					t.Fatalf("%s, %s after operation %d: %v", name, kind, n, err)
				}
			}
		}
	}
}
