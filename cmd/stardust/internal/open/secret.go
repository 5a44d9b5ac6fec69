package open

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
)

// longestSecret bounds what is read of a file with a passphrase or keys.
const longestSecret = 1 << 20

func readSecret(file string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, longestSecret+1))
	if err == nil && len(data) > longestSecret {
		err = fmt.Errorf("%s: too large to be a key file", ui.Quote(file))
	}
	return data, err
}

// keyFileError keeps a missing key file from being taken for a missing database.
func keyFileError(err error) error {
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		return errors.New("the key cannot be read: " + ui.Explain(err))
	}
	return err
}

// readKeyFile reads a text file with keys, in UTF-8 and with line feeds.
func readKeyFile(file string) (string, error) {
	data, err := readSecret(file)
	if err != nil {
		return "", err
	}
	text, err := parse.Text(data)
	lines := parse.Lines(string(text))
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return strings.Join(lines, "\n") + "\n", ui.About(ui.Quote(file), err)
}

// ReadSecretLine reads the first line of a stream. For UTF-8 it does not wait for the stream's end.
func ReadSecretLine(from io.Reader) (string, error) {
	in := bufio.NewReader(from)
	data, err := in.ReadBytes('\n')
	if err == nil && (!utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0) { // that byte may be half a character
		var rest []byte
		rest, err = io.ReadAll(in)
		data = append(data, rest...)
	}
	if err != nil && (err != io.EOF || len(data) == 0) {
		return "", err
	}
	text, err := parse.Text(data)
	return parse.Lines(string(text))[0], err
}
