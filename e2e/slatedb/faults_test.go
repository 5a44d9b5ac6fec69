package slatedb_test

import (
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
)

// A full disk and a bucket that is down are in slatedb_test.go.
func TestNoFaultCostsARow(t *testing.T) {
	runCases(t, map[string]func(*rig){"of the directory": faultsOfTheDirectory, "an SST is lost in the bucket": lostSST, "kills": kills})
}

// damage changes the bytes of every copy.
func (s *sidecar) damage(change func(file *os.File, size int64) error) {
	s.t.Helper()
	for _, name := range s.localObjects() {
		file, err := os.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			continue // evicted meanwhile
		}
		size, err := file.Seek(0, io.SeekEnd)
		if err := errors.Join(err, change(file, size), file.Close()); err != nil {
			s.t.Fatal(err)
		}
	}
}

func flipBit(file *os.File, size int64) error {
	var one [1]byte
	_, readErr := file.ReadAt(one[:], size/3)
	_, err := file.WriteAt([]byte{one[0] ^ 1}, size/3)
	return errors.Join(readErr, err)
}

func faultsOfTheDirectory(r *rig) {
	s := r.sidecar()
	count := 200
	w := s.worker().open("db", quietSettings()).write(0, count, 1)
	for name, fault := range map[string]func(){
		"a flipped bit": func() { s.damage(flipBit) },
		"short copies":  func() { s.damage(func(file *os.File, size int64) error { return file.Truncate(size / 2) }) },
		"no directory":  func() { r.must(os.RemoveAll(s.dir)) },
		"zeros after a power loss": func() {
			s.kill()
			s.damage(func(file *os.File, size int64) error { return errors.Join(file.Truncate(0), file.Truncate(size)) })
			s.start()
		},
	} {
		r.Log(name)
		fault()
		w.wantRows(count, 1).write(count, count+10, 1)
		count += 10
		eventually(r.T, "the copies are back", func() bool { return s.counters().State == "warm" && s.hasExactly(r.manifest("db").AllSSTViews()) })
	}
}

func lostSST(r *rig) {
	r.direct().open("db", quietSettings()).write(0, 100, 1).write(100, 110, 1).shutdown()
	r.must(r.store.Delete(r.Context(), slateformat.SSTPath("db", r.manifest("db").Root.L0[0].SST.ID)))
	s := r.sidecar()
	got := s.worker().open("db", quietSettings()).do("get", args{"keys": span(0, 100, 7), "generation": 1, "size": size})
	if len(got.Bad) > 0 || s.counters().State != "degraded" {
		r.Errorf("wrong rows: %v; the sidecar is %s, want degraded", got.Bad, s.counters().State)
	}
}

func kills(r *rig) {
	random := rand.New(rand.NewPCG(1, 2))
	settings := smallSettings()
	settings["compactor_options.enable_trivial_move"] = true
	settings["compactor_options.worker.heartbeat_interval"] = "1s"
	settings["compactor_options.worker_heartbeat_timeout"] = "5s"
	settings["garbage_collector_options"] = nil
	s, standby := r.sidecar(), r.sidecar()
	w := s.worker().open("db", settings)
	const count, rounds = 100, 6
	for round, fate := range random.Perm(rounds) {
		w.send("put", args{"from": 0, "to": count, "generation": round, "size": size, "batch": 20})
		s.damage(flipBit)
		if fate%2 == 0 {
			s.kill()
			s.start()
		}
		failure := w.receive("put").Error
		if failure != "" {
			r.Fatalf("round %d: %s", round, failure)
		}
		if fate%3 == 0 {
			w.Stop()
			w = s.worker().open("db", settings)
		}
		w.wantRows(count, round)
	}
	w.shutdown()
	standby.worker().open("db", quietSettings()).wantRows(count, rounds-1)
	standby.wantLocalReads()
}
