package history_test

import (
	"context"
	"fmt"
	"log"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
)

// openProject returns a temporary database with the file /app/config.
func openProject() (*stardust.DB, stardust.Tree) {
	db, tree, err := stardust.OpenTree("", &stardust.Options{Temporary: true})
	if err == nil {
		_, err = tree.WriteFile("/app/config", []byte("port = 80"), &stardust.PutOptions{Parents: true})
	}
	if err != nil {
		log.Fatal(err)
	}
	return db, tree
}

// An undo takes back one write, and keeps the later rename.
func ExampleTakeBack() {
	db, tree := openProject()
	defer db.Close()
	tracked, commits := stardust.TrackCommits(context.Background())
	if _, err := tree.WithContext(tracked).WriteFile("/app/config", []byte("a mistake"), nil); err != nil {
		log.Fatal(err)
	}
	if _, err := tree.Rename("/app/config", "/app/settings", nil); err != nil {
		log.Fatal(err)
	}

	if _, err := history.TakeBack(context.Background(), db, commits.Last(), nil); err != nil {
		log.Fatal(err)
	}
	text, err := tree.ReadFile("/app/settings")
	fmt.Println(string(text), err)
	// Output: port = 80 <nil>
}

func ExampleMerge() {
	db, tree := openProject()
	defer db.Close()
	ctx := context.Background()
	if _, err := history.Branch(ctx, db, "/app", "/try", "fork"); err != nil {
		log.Fatal(err)
	}
	if _, err := tree.WriteFile("/try/config", []byte("port = 443"), nil); err != nil {
		log.Fatal(err)
	}

	merged, err := history.Merge(ctx, db, "/try", "/app", history.MergeOptions{Since: "fork"})
	if err != nil {
		log.Fatal(err)
	}
	for _, change := range merged.Changes {
		fmt.Println(change.Action, change.Path())
	}
	// Output: changed /app/config
}
