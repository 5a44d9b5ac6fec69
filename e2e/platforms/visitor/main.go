// Command visitor is the part of the platforms' tests that is built for each system:
//
//	visitor FILE NAME [EARLIER...]
//
// It checks a database and the files of earlier visitors, stores its own, and prints "stored". It
// closes the database when its input ends. If it gets any input, it kills itself instead.
package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func main() {
	if err := visit(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

func visit(path, name string, earlier []string) error {
	var options stardust.Options
	if strings.HasSuffix(path, "encrypted") {
		options.Encryption = &stardust.Encryption{Identities: []string{need.Identity}}
	}
	db, tree, err := stardust.OpenTree(path, &options)
	if err != nil {
		return err
	}
	if err := verify(db, earlier); err != nil {
		return err
	}
	if _, err := tree.WriteFile(name, content(name), nil); err != nil {
		return err
	}
	fmt.Println("stored")
	if _, err := os.Stdin.Read(make([]byte, 1)); err != nil {
		return db.Close()
	}
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		return err
	}
	return self.Kill()
}

func verify(db *stardust.DB, names []string) error {
	for _, name := range names {
		stored, err := db.Tree().ReadFile(name)
		if err != nil {
			return err
		}
		if !bytes.Equal(stored, content(name)) {
			return fmt.Errorf("%s has other bytes", name)
		}
	}
	report, err := db.Check(context.Background(), nil)
	if err != nil {
		return err
	}
	return errors.Join(report.Problems...)
}

// content returns a name's bytes: random ones, and then some that compress.
func content(name string) []byte {
	var seed [32]byte
	copy(seed[:], name)
	random := make([]byte, 1<<20)
	_, _ = rand.NewChaCha8(seed).Read(random) // it never fails
	return append(random, strings.Repeat(name, 100_000)...)
}
