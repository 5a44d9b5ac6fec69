package stardust_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust"
)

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

	if _, err := tree.Export(context.Background(), 0, directory, nil); err != nil {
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
