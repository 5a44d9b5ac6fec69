package mirror_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

func TestAnLRUEvictsWhenTheDiskFillsAndGrowsWhenItCan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEnv(t, nil)
		lru, err := mirror.NewLRU(2_000_000)
		if err != nil {
			t.Fatal(err)
		}
		if e.m, err = mirror.Open(t.Context(), dir, e.remote, lru, &mirror.Options{VFS: e.disk}); err != nil {
			t.Fatal(err)
		}
		defer e.close()
		data := big(100_000)
		readTwice := func(from, to int) {
			for i := from; i < to; i++ {
				path := objectstore.Path(fmt.Sprint(i))
				e.store(path, data)
				for range 2 {
					e.wantRead(path, nil, data)
					synctest.Wait()
				}
				if !e.m.Handle().Contains(path) {
					t.Fatalf("%s is not kept; %d bytes are", path, lru.Bytes())
				}
			}
		}
		e.disk.SetCapacity(750_000)
		readTwice(0, 30)
		e.disk.SetCapacity(-1)
		if readTwice(30, 200); lru.Bytes() != 2_000_000 {
			t.Errorf("%d bytes are kept", lru.Bytes())
		}
	})
}
