package stardust_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing/fstest"

	"github.com/stardustdb/stardust"
)

// withObjects returns options that turn on the objects plugin, which has the tree.
func withObjects() *stardust.Options {
	return &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}
}

// temporary returns the path of a new database for an example.
func temporary() (path string, remove func()) {
	dir, err := os.MkdirTemp("", "stardust-example-")
	if err != nil {
		log.Fatal(err)
	}
	return filepath.Join(dir, "files.stardust"), func() { os.RemoveAll(dir) }
}

func Example() {
	path, remove := temporary()
	defer remove()
	db, tree, err := stardust.OpenTree(path, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()

	record, err := tree.Put("notes/hello.txt", strings.NewReader("Hello, objects"), &stardust.PutOptions{Parents: true})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(record.Name, record.Size, "bytes, revision", record.Revision)

	reader, err := tree.OpenFile("notes/hello.txt")
	if err != nil {
		log.Fatal(err)
	}
	defer reader.Close()
	if _, err := io.Copy(os.Stdout, reader); err != nil { // every chunk is verified
		log.Fatal(err)
	}
	// Output:
	// hello.txt 14 bytes, revision 3
	// Hello, objects
}

func ExampleDB_AsOf() {
	path, remove := temporary()
	defer remove()
	db, err := stardust.Open(path, withObjects())
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	first, err := db.Tree().Put("draft", strings.NewReader("first words"), nil)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := db.Tree().Move(first.Entity, 0, "final", first.Revision, false); err != nil {
		log.Fatal(err)
	}
	past, err := db.AsOf(first.Revision)
	if err != nil {
		log.Fatal(err)
	}
	for _, view := range []stardust.Tree{past.Tree(), db.Tree()} {
		for record, err := range view.Children(0) {
			if err != nil {
				log.Fatal(err)
			}
			fmt.Println(record.Name, record.Revision)
		}
	}
	// Output:
	// draft 2
	// final 3
}

func ExampleTree_Import() {
	path, remove := temporary()
	defer remove()
	db, err := stardust.Open(path, withObjects())
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	from := fstest.MapFS{"docs/a.txt": {Data: []byte("A")}, "docs/b.txt": {Data: []byte("B")}} // or os.DirFS(dir)
	report, err := db.Tree().Import(context.Background(), from, "/", nil)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(report.Created, "created,", report.Failed, "failed")
	for entry, err := range db.Tree().Walk("/") {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(entry.Record.Kind, "/"+entry.Path)
	}
	// Output:
	// 2 created, 0 failed
	// directory /
	// directory /docs
	// file /docs/a.txt
	// file /docs/b.txt
}

func ExampleTree_FS() {
	path, remove := temporary()
	defer remove()
	db, err := stardust.Open(path, withObjects())
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	if _, err := db.Tree().Put("note", strings.NewReader("read through io/fs"), nil); err != nil {
		log.Fatal(err)
	}
	text, err := fs.ReadFile(db.Tree().FS(), "note")
	fmt.Println(string(text), err)
	// Output: read through io/fs <nil>
}

// The twelve operations address content by its digest and files by their number. This example uploads content,
// creates a file that refers to it, and finds that file again.
func ExampleObjects() {
	path, remove := temporary()
	defer remove()
	db, err := stardust.Open(path, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	objects := db.Objects()

	upload, err := objects.Upload()
	if err != nil {
		log.Fatal(err)
	}
	defer upload.Close()
	if _, err := io.WriteString(upload, "Hello"); err != nil {
		log.Fatal(err)
	}
	result, err := upload.Finish()
	if err != nil {
		log.Fatal(err)
	}
	var published stardust.Published
	if err := result.Decode(&published); err != nil {
		log.Fatal(err)
	}

	nodes, err := stardust.Parse(fmt.Appendf(nil, `[{name hello.txt digest {#sha256 %q}}]`, published.Digest), stardust.DUST)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := objects.Create(nodes); err != nil {
		log.Fatal(err)
	}

	found, err := objects.Lookup(0, "hello.txt") // entity 0 is the root directory
	if err != nil {
		log.Fatal(err)
	}
	var record stardust.Record
	fmt.Println(found.Decode(&record), record.Entity, record.Name, record.Size)
	// Output: <nil> 1 hello.txt 5
}

func ExampleParse() {
	nodes, err := stardust.Parse([]byte(`[{name notes} {name drafts under 1}]`), stardust.DUST)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer nodes.Close()
	text, err := nodes.Indent()
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(string(text))
	// Output:
	// [
	//   {
	//     "name": "notes"
	//   },
	//   {
	//     "name": "drafts",
	//     "under": 1
	//   }
	// ]
}

func ExampleParse_error() {
	_, err := stardust.Parse([]byte("plugins {\n  objects\n}"), stardust.DUST)
	fmt.Println(err)
	// Output: parse: invalid_argument: DUST text: line 3, column 1: expected a value for the key "objects", found }
}

func ExampleDocument_Decode() {
	record, err := stardust.Parse([]byte(`{entity 1 name hello.txt size 14}`), stardust.DUST)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer record.Close()
	var node struct {
		Entity int64  `json:"entity"`
		Name   string `json:"name"`
	}
	if err := record.Decode(&node); err != nil {
		fmt.Println(err)
		return
	}
	fmt.Printf("%+v\n", node)
	// Output: {Entity:1 Name:hello.txt}
}

// notes returns a new database with one file, and the function that removes it.
func notes() (*stardust.DB, stardust.Tree, func()) {
	path, remove := temporary()
	db, tree, err := stardust.OpenTree(path, nil)
	if err == nil {
		_, err = tree.WriteFile("/todo.txt", []byte("Buy milk"), nil)
	}
	if err != nil {
		log.Fatal(err)
	}
	return db, tree, func() {
		db.Close()
		remove()
	}
}

func ExampleTree_Put() {
	_, tree, remove := notes()
	defer remove()

	file, err := tree.Put("/trips/plan.txt", strings.NewReader("Go north"), &stardust.PutOptions{Parents: true})
	fmt.Println(file.Name, file.Size, err)
	// Output: plan.txt 8 <nil>
}

func ExampleTree_Find() {
	_, tree, remove := notes()
	defer remove()
	for path, attributes := range map[string]stardust.Attributes{
		"/bill.pdf":   {"owner": "ada", "year": 2026},
		"/lease.pdf":  {"owner": "ada", "year": 2021},
		"/letter.pdf": {"owner": "ada", "year": 2019},
		"/offer.pdf":  {"owner": "bob", "year": 2024},
	} {
		_, err := tree.WriteFile(path, []byte("A document"), &stardust.PutOptions{Attributes: attributes})
		if err != nil {
			log.Fatal(err)
		}
	}

	filter := stardust.Filter{"owner": "ada", "year": stardust.Filter{"$gte": 2020}}
	for match, err := range tree.Find("/", filter, &stardust.FindOptions{OrderBy: "-year", Limit: 50}) {
		if err != nil {
			log.Fatal(err)
		}
		var document struct{ Year int }
		err = match.Attributes.Decode(&document)
		fmt.Println(match.Path, document.Year, err)
	}
	// Output:
	// /bill.pdf 2026 <nil>
	// /lease.pdf 2021 <nil>
}

func ExampleTree_Patch() {
	_, tree, remove := notes()
	defer remove()

	for _, patch := range []stardust.Attributes{{"owner": "ada", "draft": true}, {"draft": nil}} { // nil removes
		all, err := tree.Patch("/todo.txt", patch, nil)
		if err != nil {
			log.Fatal(err)
		}
		attributes := all.Map()
		fmt.Println(attributes["owner"], attributes["draft"])
	}
	// Output:
	// ada true
	// ada <nil>
}

func ExampleTree_Facets() {
	_, tree, remove := notes()
	defer remove()
	for path, text := range map[string]string{
		"/rent.pdf":  `{"labels": ["home"]}`,
		"/power.pdf": `{"labels": ["home", "paid"]}`,
	} {
		attributes, err := stardust.Parse([]byte(text), stardust.JSON)
		if err != nil {
			log.Fatal(err)
		}
		if _, err := tree.WriteFile(path, nil, &stardust.PutOptions{Attributes: attributes}); err != nil {
			log.Fatal(err)
		}
	}

	fmt.Println(tree.Facets("labels", "/", nil, nil))
	fmt.Println(tree.Count("/", stardust.Filter{"labels": "paid"}, nil))
	// Output:
	// [{home 2} {paid 1}] <nil>
	// 1 <nil>
}

// A write with an expected revision does not overwrite what somebody has saved since the read.
func ExampleTree_WriteFile() {
	_, tree, remove := notes()
	defer remove()
	_, read, err := tree.ReadVersion("/todo.txt")
	if err != nil {
		log.Fatal(err)
	}

	unchanged := &stardust.PutOptions{ExpectedRevision: read.Revision}
	_, err = tree.WriteFile("/todo.txt", []byte("Buy tea"), unchanged)
	fmt.Println(err)
	_, err = tree.WriteFile("/todo.txt", []byte("Buy coffee"), unchanged)
	fmt.Println(errors.Is(err, stardust.StatusConflict))
	// Output:
	// <nil>
	// true
}

// The upload is stored first, so that other writers wait only while it gets its number.
func ExampleTree_Exclusively() {
	_, tree, remove := notes()
	defer remove()
	upload, err := tree.Publish(strings.NewReader("a slow upload"))
	if err != nil {
		log.Fatal(err)
	}

	var path string
	_, err = tree.Exclusively(func(b *stardust.Batch) error {
		files, err := b.ReadDir("/")
		if err != nil {
			return err
		}
		path = fmt.Sprintf("/%d.txt", len(files)+1)
		return b.PutPublished(path, upload.Digest, nil)
	})
	if err != nil {
		log.Fatal(err)
	}
	text, err := tree.ReadFile(path)
	fmt.Println(path, string(text), err)
	// Output: /2.txt a slow upload <nil>
}

// Other writers wait until the commit, so none can change the file between the read and the write.
func ExampleTree_Atomically() {
	_, tree, remove := notes()
	defer remove()

	_, err := tree.Atomically(func(b *stardust.Batch) error {
		text, err := b.ReadFile("/todo.txt")
		if err != nil {
			return err
		}
		return b.WriteFile("/todo.txt", append(text, " and tea"...), nil)
	})
	if err != nil {
		log.Fatal(err)
	}
	text, err := tree.ReadFile("/todo.txt")
	fmt.Println(string(text), err)
	// Output: Buy milk and tea <nil>
}

func ExampleTree_Transact() {
	_, tree, remove := notes()
	defer remove()

	result, err := tree.Transact(func(b *stardust.Batch) error {
		if err := b.Rename("/todo.txt", "/done.txt", nil); err != nil {
			return err
		}
		return b.WriteFile("/todo.txt", []byte("Buy tea"), nil)
	})
	if err != nil {
		log.Fatal(err)
	}
	for file, err := range tree.List("/") {
		fmt.Println(file.Name, file.Revision == result.Revision, err)
	}
	// Output:
	// done.txt true <nil>
	// todo.txt true <nil>
}

func ExampleTree_Export() {
	_, tree, remove := notes()
	defer remove()
	directory, removeDirectory := temporary()
	defer removeDirectory()

	if _, err := tree.Export(context.Background(), "/", directory, nil); err != nil {
		log.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(directory, "todo.txt"))
	fmt.Println(string(text), err)
	// Output: Buy milk <nil>
}

func ExampleDB_Forget() {
	db, tree, remove := notes()
	defer remove()

	if _, err := tree.WriteFile("/todo.txt", []byte("Buy tea"), nil); err != nil {
		log.Fatal(err)
	}
	if _, err := db.Forget(context.Background(), &stardust.ForgetOptions{KeepLast: 1}); err != nil {
		log.Fatal(err)
	}
	info, err := db.Info()
	fmt.Println(info.Payloads, err)
	// Output: 1 <nil>
}
