package file_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

func TestOtherProcess(t *testing.T) { kit.Must(t, work(kit.ChildArgs(t)[0])) }

// increments is how often each process increments the counter.
const increments = 40

// work increments a counter with conditional updates, and races the other processes to
// create a set of objects.
func work(dir string) error {
	s, err := file.Open(dir, &file.Options{NoSync: true})
	if err != nil {
		return err
	}
	defer s.Close()
	ctx := context.Background()
	for range increments {
		for {
			data, meta, err := objectstore.ReadAll(ctx, s, "counter")
			if err != nil {
				return err
			}
			n, err := strconv.Atoi(string(data))
			if err != nil {
				return err
			}
			_, err = s.Put(ctx, "counter", objectstore.Bytes(fmt.Append(nil, n+1)), &objectstore.PutOptions{
				Mode: objectstore.Update, UpdateVersion: objectstore.UpdateVersion{ETag: meta.ETag},
				Attributes: objectstore.Attributes{ContentLanguage: strconv.Itoa(n + 1)},
			})
			if err == nil {
				break
			}
			if !errors.Is(err, objectstore.ErrPrecondition) {
				return err
			}
		}
	}
	for i := range increments {
		path := objectstore.Path(fmt.Sprintf("created/%d/object", i))
		_, err := s.Put(ctx, path, objectstore.Bytes(fmt.Append(nil, os.Getpid())), &objectstore.PutOptions{Mode: objectstore.Create})
		switch {
		case err == nil:
			fmt.Println("created", path, os.Getpid())
		case !errors.Is(err, objectstore.ErrAlreadyExists):
			return err
		}
	}
	return nil
}

func TestConditionsHoldBetweenProcesses(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir, nil)
	put(t, s, "counter", "0", nil)
	const processes = 4
	var workers []*exec.Cmd
	var outputs [processes]strings.Builder
	for i := range processes {
		worker := kit.Child(t, "TestOtherProcess", dir)
		worker.Stdout, worker.Stderr = &outputs[i], os.Stderr
		if err := worker.Start(); err != nil {
			t.Fatal(err)
		}
		workers = append(workers, worker)
	}
	for i, worker := range workers {
		if err := worker.Wait(); err != nil {
			t.Fatalf("a process failed: %v\n%s", err, &outputs[i])
		}
	}
	want := strconv.Itoa(processes * increments)
	data, _, err := objectstore.ReadAll(t.Context(), s, "counter")
	if err != nil || string(data) != want {
		t.Fatalf("the counter is %s (%v), want %s", data, err, want)
	}
	if result, err := s.Get(t.Context(), "counter", &objectstore.GetOptions{Head: true}); err != nil || result.Attributes.ContentLanguage != want {
		t.Fatalf("its attributes are those of %q, %v", result.Attributes.ContentLanguage, err)
	}
	created := 0
	for i := range outputs {
		for line := range strings.Lines(outputs[i].String()) {
			var path, pid string
			if _, err := fmt.Sscanf(line, "created %s %s", &path, &pid); err != nil {
				continue
			}
			created++
			if data, _, err := objectstore.ReadAll(t.Context(), s, objectstore.Path(path)); err != nil || string(data) != pid {
				t.Errorf("%s says that %s created %s, which holds %q, %v", pid, pid, path, data, err)
			}
		}
	}
	if created != increments {
		t.Errorf("%d creates succeeded, want %d", created, increments)
	}
}

func TestOneOfTwoStoresWinsAnUpdate(t *testing.T) {
	dir := t.TempDir()
	stores := []*file.Store{open(t, dir, &file.Options{NoSync: true}), open(t, dir, &file.Options{NoSync: true})}
	for range 30 {
		update := &objectstore.PutOptions{Mode: objectstore.Update}
		update.UpdateVersion.ETag = put(t, stores[0], "object", "0", nil)
		var errs [2]error
		var both sync.WaitGroup
		for i, s := range stores {
			both.Go(func() { _, errs[i] = s.Put(t.Context(), "object", objectstore.Bytes([]byte("1")), update) })
		}
		both.Wait()
		if (errs[0] == nil) == (errs[1] == nil) {
			t.Fatalf("want one winner: %v", errs)
		}
	}
}
