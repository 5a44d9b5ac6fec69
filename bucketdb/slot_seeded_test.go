package bucketdb

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// machinePark is some machines with one bucket, and a model of what that has.
type machinePark struct {
	*testing.T
	random   *rand.Rand
	machines []*slotMachine
	workers  [6]*Replica // worker i runs on machine i modulo their number; nil if it is not running
	files    map[string][]byte
	made     int // counts the names
}

func (c *machinePark) machineOf(worker int) *slotMachine { return c.machines[worker%len(c.machines)] }

func (c *machinePark) running(worker int) *Replica {
	if c.workers[worker] == nil {
		c.workers[worker] = c.machineOf(worker).open(false)
	}
	return c.workers[worker]
}

func (c *machinePark) stop(worker int) {
	if r := c.workers[worker]; r != nil {
		must(c, r.Close())
	}
	c.workers[worker] = nil
}

func (c *machinePark) anyName() string {
	return fmt.Sprintf("name-%03d-of-a-file", c.random.IntN(c.made+1))
}

func (c *machinePark) mustRead(r *Replica, name string) {
	got, err := readFile(r.DB, name)
	if want, exists := c.files[name]; !bytes.Equal(got, want) || exists != (err == nil) || err != nil && !errors.Is(err, stardust.StatusNotFound) {
		c.Fatalf("%s has %d bytes, want %d: %v", name, len(got), len(want), err)
	}
}

func (c *machinePark) erase(worker int, name string) {
	secret := c.files[name]
	must(c, errOf(c.running(worker).Erase(c.Context(), name, nil)))
	delete(c.files, name)
	c.machineOf(worker).eachFile(func(path string, _ fs.FileInfo) {
		if data, _ := os.ReadFile(path); bytes.Contains(data, secret[:32]) || bytes.Contains(data, []byte(name)) {
			c.Fatalf("%s has the erased file %s", path, name)
		}
	})
}

// damageCache overwrites a part of one file of a machine on which nothing runs.
func (c *machinePark) damageCache(machine int) {
	for worker := machine; worker < len(c.workers); worker += len(c.machines) {
		c.stop(worker)
	}
	var paths []string
	c.machines[machine].eachFile(func(path string, info fs.FileInfo) {
		if info.Size() > container.PageSize {
			paths = append(paths, path)
		}
	})
	if len(paths) == 0 {
		return
	}
	path := paths[c.random.IntN(len(paths))]
	data, err := os.ReadFile(path)
	clear(data[c.random.IntN(len(data)/container.PageSize)*container.PageSize:][:container.PageSize])
	must(c, err, os.WriteFile(path, data, 0o600), os.Chtimes(path, time.Time{}, time.Unix(1, 0)))
}

func (c *machinePark) step() {
	worker, name := c.random.IntN(len(c.workers)), c.anyName()
	m := c.machineOf(worker)
	switch choice := c.random.IntN(40); {
	case choice < 10:
		c.made++
		c.files[name] = noise.Bytes(c.random.Uint64(), []int{40, 5_000, 300_000}[choice%3])
		put(c, c.running(worker).DB, name, c.files[name])
	case choice < 12 && c.files[name] != nil:
		c.erase(worker, name)
	case choice < 13:
		must(c, errOf(c.running(worker).Forget(c.Context(), &stardust.ForgetOptions{KeepLast: 1})))
	case choice < 14:
		collectAll(c, m.outermost())
	case choice < 16:
		_ = os.RemoveAll(m.cache.Dir) // a worker may add files meanwhile
	case choice < 17:
		for _, path := range images(c, m.store) {
			m.overwrite(path, func(data []byte) []byte { data[c.random.IntN(len(data))] ^= 1; return data })
		}
	case choice < 18:
		c.damageCache(worker % len(c.machines))
	case choice < 19: // as a freeze leaves it that was killed
		_ = os.CopyFS(m.cache.location().Join(fmt.Sprint("next-", c.random.Int())), os.DirFS(c.running(worker).slot.own.Dir))
	case choice < 24:
		c.stop(worker)
	default:
		c.mustRead(c.running(worker), name)
	}
}

func TestMachinesReadWhatWasWrittenWhateverHappensToCachesAndImages(t *testing.T) {
	need.NotOnWindows(t, need.OpenFilesStay)
	t.Parallel()
	kit.EachSeed(t, need.Seeds(t, 2, 100), func(t *testing.T, seed uint64) {
		store := objectstore.Store(memory.New(nil))
		if seed%2 == 0 {
			store = mustEncrypt(t, store, newIdentity(t))
		}
		first := (&slotMachine{T: t, store: &talliedStore{Store: store}}).another()
		mustPush(t, newDB(t), store)
		c := &machinePark{T: t, random: rand.New(rand.NewPCG(seed, 0)), machines: []*slotMachine{first, first.another()}, files: make(map[string][]byte)}
		first.size = 1 << 20
		crowd(t, c.running(0).DB, "crowd", minTailNodes)
		c.stop(0)
		for range 80 {
			c.step()
		}
		for worker := range c.workers {
			for name := range c.files {
				c.mustRead(c.running(worker), name)
			}
			c.stop(worker)
		}
	})
}
