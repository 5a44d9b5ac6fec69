package programs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestManyCallersShareASmallBudget(t *testing.T) {
	for _, budget := range []int64{5 << 20, 12 << 20} {
		_, tree := openAt(t, newPath(t), &stardust.Options{MemoryBudget: budget})
		var group errgroup.Group
		for i := range 16 {
			group.Go(func() error {
				name, content := fmt.Sprint(i), noise.Bytes(uint64(i), 1+i*300<<10)
				if _, err := tree.Put(name, bytes.NewReader(content), nil); err != nil {
					return err
				}
				file, err := tree.FS().Open(name)
				if err != nil {
					return err
				}
				defer file.Close()
				got, err := io.ReadAll(file)
				if !bytes.Equal(got, content) {
					return fmt.Errorf("file %d differs: %w", i, err)
				}
				return nil
			})
		}
		ok(t, group.Wait())
	}
}

// Uploads move from memory to the disk or to a buffer, and from the disk to a buffer when others end.
func TestOneThreadWritesAndReadsMoreFilesThanFitInMemory(t *testing.T) {
	const count, size = 24, 900 << 10
	for _, budget := range []int64{8 << 20, 32 << 20} {
		_, tree := openAt(t, newPath(t), &stardust.Options{MemoryBudget: budget})
		var uploads []*stardust.Upload
		for i := range uint64(count) {
			upload, err := tree.Waiting().Upload()
			ok(t, err)
			ok(t, errorOf(upload.Write(noise.Bytes(i, size)[:100])))
			ok(t, errorOf(upload.Write(noise.Bytes(i, size)[100:size/2])))
			uploads = append(uploads, upload)
		}
		for i, upload := range uploads {
			ok(t, errorOf(upload.Write(noise.Bytes(uint64(i), size)[size/2:])))
			if i%2 == 0 {
				ok(t, errorOf(tree.PutUpload(fmt.Sprint(i), upload, nil)))
			}
		}
		for i := count - 1; i > 0; i -= 2 {
			ok(t, errorOf(tree.PutUpload(fmt.Sprint(i), uploads[i], nil)))
		}
		for i := range uint64(count) {
			file, err := tree.OpenFile(fmt.Sprint(i))
			ok(t, err)
			ok(t, errorOf(file.Read(make([]byte, 1)))) // and it stays open
			wantContent(t, tree, fmt.Sprint(i), string(noise.Bytes(i, size)))
		}
	}
}

func TestStalledClientsHoldUpNobodyAndFinishLater(t *testing.T) {
	_, tree := openAt(t, newPath(t), &stardust.Options{MemoryBudget: 32 << 20})
	write(t, tree, "zeros", string(make([]byte, 4<<20))) // no cut points: one chunk of the largest size
	begun := noise.Bytes(1, 300<<10)
	var stalled errgroup.Group
	var resume []func() error
	for i := range 30 {
		body, sender := io.Pipe()
		stalled.Go(func() error { return errorOf(tree.Put(fmt.Sprint(i), body, nil)) })
		ok(t, errorOf(sender.Write(begun)))

		file, err := tree.OpenFile("zeros")
		ok(t, err)
		receiver, connection := io.Pipe()
		stalled.Go(func() error { return errors.Join(errorOf(file.WriteTo(connection)), connection.Close()) })
		ok(t, errorOf(receiver.Read(make([]byte, 1))))
		resume = append(resume, sender.Close, func() error { return errorOf(io.CopyN(io.Discard, receiver, 4<<20-1)) })
	}
	ok(t, errorOf(tree.Put("other", bytes.NewReader(noise.Bytes(2, 9<<20)), nil)))
	for _, goOn := range resume {
		ok(t, goOn())
	}
	ok(t, stalled.Wait())
	wantContent(t, tree, "29", string(begun))
}

func TestAPutWaitsForMemoryThatPlainStreamsHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, tree := openAt(t, newPath(t), &stardust.Options{MemoryBudget: 8 << 20})
		content := noise.Bytes(1, 1<<20)
		var hogs []*stardust.Upload
		for range 2 {
			hog, err := tree.Upload()
			ok(t, err)
			ok(t, errorOf(hog.Write(content)))
			hogs = append(hogs, hog)
		}
		wantCode(t, errorOf(tree.Upload()), "out_of_memory")
		wantCode(t, errorOf(tree.Put("file", bytes.NewReader(content), nil)), "out_of_memory")
		brief, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		wantCode(t, errorOf(tree.WithContext(brief).Put("file", bytes.NewReader(content), nil)), "canceled")
		time.AfterFunc(10*time.Second, func() { _ = hogs[0].Close() })
		ok(t, errorOf(tree.Put("file", bytes.NewReader(content), nil)))
	})
}
