package open

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
	"golang.org/x/text/unicode/norm"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// passphraseTries is how often the terminal is asked for the passphrase of one database.
const passphraseTries = 3

// passphrase is a passphrase from a file, a variable or the terminal.
type passphrase struct {
	from string   // the passphrase's source, for messages
	text string   // as it would be typed
	raw  string   // the bytes as they were saved, which an existing key may be made of
	wide []string // the other readings of a file with NUL bytes, which an existing key may be made of too
}

// passphraseFromFile returns the first line of a file.
func passphraseFromFile(file string) (passphrase, error) {
	data, err := readSecret(file)
	if err != nil {
		return passphrase{}, keyFileError(err)
	}
	return firstLine(ui.Quote(file), data)
}

// firstLine returns the passphrase in what a file holds or a command printed.
func firstLine(from string, data []byte) (passphrase, error) {
	raw, _, _ := strings.Cut(string(data), "\n")
	p := passphrase{from: from, text: firstLineOf(parse.Text(data)), raw: strings.TrimSuffix(raw, "\r")}
	if bytes.IndexByte(parse.Text(data), 0) >= 0 {
		p.wide = wideReadings(data)
	}
	if p.raw == "" {
		return p, fmt.Errorf("%s: its first line, the passphrase, is empty", from)
	}
	return p, nil
}

func firstLineOf(text []byte) string {
	return parse.Lines(strings.TrimLeft(string(text), parse.ByteOrderMark))[0]
}

// wideReadings returns the first line of a file as UTF-16 without a mark, and as UTF-32. Stored keys were made from such files.
func wideReadings(data []byte) (lines []string) {
	for _, e := range []encoding.Encoding{
		unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM), unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
		utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM), utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM),
	} {
		if text, err := e.NewDecoder().Bytes(data); err == nil && firstLineOf(text) != "" {
			lines = append(lines, firstLineOf(text))
		}
	}
	return lines
}

// passphraseOf returns a passphrase that was typed or put into a variable, perhaps by
// $(cat FILE), which leaves the file's mark and carriage return.
func passphraseOf(from, raw string) passphrase {
	return passphrase{from: from, text: strings.TrimRight(strings.TrimLeft(raw, parse.ByteOrderMark), "\r\n"), raw: raw}
}

// forNewKey returns the passphrase for making a new key. It refuses a passphrase that nobody could
// type once its file is lost.
func (p passphrase) forNewKey() (string, error) {
	switch {
	case strings.ContainsRune(p.text, utf8.RuneError), strings.ContainsRune(p.text, 0), p.wide != nil:
		return "", fmt.Errorf("%s: the passphrase is not text in UTF-8, or in UTF-16 with a byte order mark, so typing it would not open the database; nothing was changed", p.from)
	case p.text == "":
		return "", fmt.Errorf("%s: the passphrase is empty; nothing was changed", p.from)
	}
	return p.text, nil
}

// ReadPassphrase reads the passphrase of a new key from the first line of a file.
func ReadPassphrase(file string) (string, error) {
	p, err := passphraseFromFile(file)
	if err != nil {
		return "", err
	}
	return p.forNewKey()
}

// spellings returns the bytes that a key with this passphrase may be made of, the likeliest
// first. Editors leave spaces, and systems differ in whether ä is one character or two.
func (p passphrase) spellings() []string {
	text := cmp.Or(p.text, p.raw)
	var all []string
	for _, one := range append([]string{text, p.raw, cmp.Or(strings.TrimSpace(text), text), norm.NFC.String(text), norm.NFD.String(text), parse.ByteOrderMark + text}, p.wide...) {
		if !slices.Contains(all, one) {
			all = append(all, one)
		}
	}
	return all
}

// spellingAt returns spelling i of a passphrase, or "" if there are no more.
func spellingAt(all []string, i int) string {
	if i < len(all) {
		return all[i]
	}
	return ""
}

// addTo puts the passphrase into the keys that open databases.
func (p passphrase) addTo(with *stardust.Encryption) {
	all := p.spellings()
	with.Passphrase = all[0]
	with.AnotherPassphrase = func(failed int) (string, error) { return spellingAt(all, failed), nil }
}

// enablePrompt lets the keys ask the terminal for a passphrase, and again after a wrong one.
func (o *Opener) enablePrompt(ctx context.Context, with *stardust.Encryption) {
	var left []string // the untried spellings of the last answer
	var prompts int   // how many more times to ask
	with.AskPassphrase = func(fresh bool) (string, error) {
		prompts = passphraseTries - 1
		if o.Keys.Asked != "" {
			prompts = 0 // this passphrase was typed for another database, so it is not mistyped
		}
		typed, err := o.AskPassphrase(ctx, fresh)
		left = passphraseOf("", typed).spellings()
		return left[0], err
	}
	with.AnotherPassphrase = func(int) (string, error) {
		if left = left[1:]; len(left) == 0 && prompts > 0 {
			prompts--
			typed, err := askTerminal(ctx, "Wrong passphrase. Try again: ")
			if err != nil {
				return "", err
			}
			o.Keys.Asked, left = typed, passphraseOf("", typed).spellings()
		}
		return spellingAt(left, 0), nil
	}
}

var errNobodyToAsk = errors.New("the database is encrypted, and there is no terminal to ask for its passphrase: " +
	"give --passphrase-file, --identity or " + PassphraseVariable)

// askTerminal asks for a secret at the terminal, whatever standard input is.
func askTerminal(ctx context.Context, prompt string) (string, error) {
	tty, err := ui.OpenTerminal()
	if err != nil {
		return "", errNobodyToAsk
	}
	defer tty.Close()
	typed, err := ui.ReadHidden(ctx, tty, tty, prompt)
	return typed, ui.About("the terminal", err)
}

// AskPassphrase asks at the terminal. A new passphrase is asked for twice; one for an
// existing database is kept for the others of the command.
func (o *Opener) AskPassphrase(ctx context.Context, fresh bool) (_ string, err error) {
	if !fresh {
		prompt := "Passphrase: "
		if o.Keys.other != "" {
			prompt = "Passphrase of " + ui.Quote(o.Keys.other) + ": "
		}
		if o.Keys.Asked == "" {
			o.Keys.Asked, err = askTerminal(ctx, prompt)
		}
		return o.Keys.Asked, err
	}
	first, err := askTerminal(ctx, "New passphrase: ")
	if err != nil {
		return "", err
	}
	text, err := passphraseOf("the terminal", first).forNewKey()
	if err == nil {
		err = seal.CheckNewPassphrase(text) // before it is typed again
	}
	if err != nil {
		return "", err
	}
	second, err := askTerminal(ctx, "The same again: ")
	if err == nil && first != second {
		err = errors.New("the two entries do not match; nothing was changed")
	}
	if err == nil {
		o.Keys.Asked = text
	}
	return text, err
}

const passphraseCommandFlag = "--passphrase-command"

// passphraseFromCommand runs a line of the shell and returns the first line that it prints. Its
// messages go to problems. Errors do not repeat the command, which may hold a secret.
func passphraseFromCommand(ctx context.Context, command string, problems io.Writer) (passphrase, error) {
	cmd := system.Shell(ctx, command)
	out := new(secretBuffer)
	cmd.Stdout, cmd.Stderr = out, problems // standard input may be the data to store
	cmd.WaitDelay = time.Second            // an agent that it started may keep its output open
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return passphrase{}, ctx.Err()
	case out.full:
		return passphrase{}, fmt.Errorf("%s: %w", passphraseCommandFlag, errLongOutput)
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		return passphrase{}, fmt.Errorf("%s failed: %s", passphraseCommandFlag, err.Error())
	}
	return firstLine(passphraseCommandFlag, out.data)
}

var errLongOutput = errors.New("it prints too much to be a passphrase")

// secretBuffer takes up to longestSecret bytes.
type secretBuffer struct {
	data []byte
	full bool
}

func (b *secretBuffer) Write(p []byte) (int, error) {
	if b.full = len(b.data)+len(p) > longestSecret; b.full {
		return 0, errLongOutput
	}
	b.data = append(b.data, p...)
	return len(p), nil
}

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
	lines := parse.Lines(string(parse.Text(data)))
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return strings.Join(lines, "\n") + "\n", nil
}

// ReadSecretLine reads the first line of a stream. For UTF-8 it does not wait for the stream's end.
func ReadSecretLine(from io.Reader) (string, error) {
	in := bufio.NewReader(from)
	data, err := in.ReadBytes('\n')
	if err == nil && (!utf8.Valid(data) || bytes.IndexByte(data, 0) >= 0) { // in UTF-16, the line feed's byte may be half a character
		var rest []byte
		rest, err = io.ReadAll(in)
		data = append(data, rest...)
	}
	if err != nil && (err != io.EOF || len(data) == 0) {
		return "", err
	}
	line := firstLineOf(parse.Text(data))
	if strings.ContainsRune(line, 0) {
		return "", errors.New("the input is not text in UTF-8, or in UTF-16 with a byte order mark")
	}
	return line, nil
}
