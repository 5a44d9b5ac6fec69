package api_test

import (
	"archive/tar"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/client"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/nodes"
)

func driveListing(t *testing.T, c *pageClient) {
	t.Helper()
	ctx := t.Context()
	natural := []string{"z", "apple", "Éclair", "IMG_0", "IMG_1.jpg", "img_02.jpg", "IMG_10.jpg", "IMG_999999999", "IMG_10000000000000000000", "Zebra"}
	if _, err := c.MakeDirectory(ctx, "sorted/z"); err != nil {
		t.Fatal(err)
	}
	for i, name := range natural[1:] { // each smaller and older than the one before
		if _, err := c.Write(ctx, "sorted/"+name, strings.NewReader(strings.Repeat("x", 20-i)), &client.WriteOptions{Modified: time.Unix(int64(1000-i), 0)}); err != nil {
			t.Fatal(err)
		}
	}
	for _, o := range []ListingOptions{{}, {Sort: "size", Descending: true}, {Sort: "time", Descending: true}} {
		o.Names = true
		if got, err := c.Listing(ctx, "sorted", &o); err != nil || !slices.Equal(got.Names, natural) || got.Directories != 1 {
			t.Errorf("%+v: %q, %v", o, got.Names, err)
		}
	}
	got, err := c.Listing(ctx, "sorted", &ListingOptions{Offset: 2, Limit: 1, Find: "Zebra"})
	if err != nil || got.Count != 10 || len(got.Entries) != 1 || got.Entries[0].Name != "Éclair" || got.Entries[0].Modified.Unix() != 999 || *got.Position != 9 {
		t.Errorf("a part: %+v, %v", got, err)
	}
	if got, err := c.Listing(ctx, "sorted/apple", nil); err != nil || got.Node.Size != 20 || got.Count != 0 {
		t.Errorf("a file: %+v, %v", got, err)
	}
	archive, err := c.ArchiveOf(ctx, "", "tar", 0, "sorted/apple", "/sorted/apple")
	r := tar.NewReader(strings.NewReader(text(t, archive, err)))
	if first, err := r.Next(); err != nil || first.Name != "sorted/apple" {
		t.Errorf("the archive begins with %+v, %v", first, err)
	}
	if second, _ := r.Next(); second != nil {
		t.Errorf("the archive also has %s", second.Name)
	}
	if _, err := c.ArchiveOf(ctx, "sorted", "zip", 0, "apple", "missing"); !errors.Is(err, stardust.StatusNotFound) {
		t.Errorf("an archive of what is missing: %v", err)
	}
}

func TestALargeListingStaysAtItsRevision(t *testing.T) {
	db := openDB(t)
	created := make([]stardust.NewNode, 2500)
	for i := range created {
		created[i].Name = fmt.Sprint("n", i)
	}
	if _, err := db.Tree().Create(created...); err != nil {
		t.Fatal(err)
	}
	c, _ := newClient(serve(t, api.New(db, nil), nil), nil)
	first, err := c.Listing(t.Context(), "", nil)
	if _, _, failed := nodes.MakeDirectories(db.Tree(), "a"); errors.Join(err, failed) != nil {
		t.Fatal(err, failed)
	}
	for at, want := range map[int64]string{first.Revision: "n2000", 0: "n1999"} {
		if got, err := c.Listing(t.Context(), "", &ListingOptions{At: at, Offset: 2000}); err != nil || got.Entries[0].Name != want {
			t.Errorf("at %d: %+v, %v", at, got.Entries[:1], err)
		}
	}
}

func TestAnUploadsTimeKeepsThePermissions(t *testing.T) {
	db := openDB(t)
	old, err := db.Tree().Put("run", strings.NewReader("1"), &stardust.PutOptions{File: &stardust.FileAttributes{HasMode: true, Mode: 0o750}})
	if err != nil {
		t.Fatal(err)
	}
	c, _ := newClient(serve(t, api.New(db, nil), nil), nil)
	_, err = c.Write(t.Context(), "run", strings.NewReader("2"), &client.WriteOptions{Modified: time.Unix(5, 0)})
	if kept, _ := nodes.FileAttributes(db.Tree(), old.Entity); err != nil || kept.Mode != fs.FileMode(0o750) || kept.ModTime.Unix() != 5 {
		t.Errorf("%+v, %v", kept, err)
	}
}
