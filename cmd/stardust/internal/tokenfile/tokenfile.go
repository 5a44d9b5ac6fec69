// Package tokenfile keeps the token of a server without accounts in a private file, so that the
// token survives a restart and need not be printed to a log.
package tokenfile

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Suffix ends the name of the token's file beside a database.
const Suffix = ".token"

// minLength is the least length of a token in bytes, since a server does not limit guesses of tokens.
const minLength = 16

// Check refuses a token that is easy to guess, or that a header cannot carry. Its error does not have the token.
func Check(token string) error {
	if len(token) < minLength || strings.ContainsFunc(token, func(c rune) bool { return c <= ' ' || c > '~' }) {
		return fmt.Errorf("a token must have at least %d ASCII characters, and no white space", minLength)
	}
	return nil
}

// Load returns the token in a file, and makes both if the file is missing. It refuses a file that another user
// may have read or written. Processes that call it at the same time get the same token.
func Load(path string) (string, error) {
	token, err := read(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return token, err
	}
	err = create(path)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return "", fmt.Errorf("%s cannot be made: %w", path, err)
	}
	return read(path)
}

// LoadFromConfig is [Load] for a database that can have no private file beside it, and also returns the
// file's path, which is in the user's configuration directory. database is an absolute path or a URL.
func LoadFromConfig(database string) (token, path string, err error) {
	config, err := os.UserConfigDir()
	if err != nil {
		return "", "", err
	}
	path = filepath.Join(config, "stardust", "tokens", fmt.Sprintf("%.8x", sha256.Sum256([]byte(database))))
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return "", "", err
	}
	token, err = Load(path)
	return token, path, err
}

func read(path string) (string, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return "", err
	}
	if !isPrivate(info) {
		return "", fmt.Errorf("%s is not a file of mode 0600 that belongs to this user", path)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	token := strings.TrimSpace(string(text))
	if err := Check(token); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return token, nil
}

// create gives the file its name only once it is complete, so that a crash leaves no empty token.
func create(path string) error {
	temp, err := system.CreateTemp(filepath.Dir(path), ".token-")
	if err != nil {
		return errors.Unwrap(err) // the temporary name would only confuse
	}
	defer func() { _ = os.Remove(temp.Name()) }() // the name is gone after a success
	info, err := temp.Stat()
	if err == nil && !isPrivate(info) {
		err = errors.New("its file system has no private files")
	}
	if err == nil {
		_, err = temp.WriteString(accounts.NewSecret() + "\n")
	}
	if err := errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return err
	}
	return newfile.NameDurably(temp.Name(), path)
}

// isPrivate checks the owner too, because root can read a file that somebody else has put into a shared directory.
func isPrivate(info fs.FileInfo) bool {
	if system.Windows { // its modes do not say who may read
		return system.IsRegular(info)
	}
	return info.Mode().IsRegular() && info.Mode().Perm()&0o077 == 0 && int64(localfs.StatOf(info).UID) == int64(os.Geteuid())
}
