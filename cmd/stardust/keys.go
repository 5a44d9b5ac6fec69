package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust"
)

// passphraseVariable is the environment variable that may have the passphrase.
const passphraseVariable = "STARDUST_PASSPHRASE"

// newPassphraseFlag names a file with a passphrase that opens nothing yet.
const newPassphraseFlag = "new-passphrase-file"

// longestSecret bounds what is read of a file with a passphrase or identities.
const longestSecret = 1 << 20

// keySources say where the keys of encrypted databases come from.
type keySources struct {
	passphraseFile string
	identityFiles  []string
	// What follows is for a new database.
	encrypt    bool
	recipients []string
	newFile    string // with its passphrase

	asked  string // the passphrase that was typed
	other  string // the file that it did not open, while that one's is asked for
	silent bool   // nobody is to be asked
}

func (k *keySources) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&k.passphraseFile, "passphrase-file", "", "file with the passphrase of an encrypted database; otherwise "+passphraseVariable+" or the terminal")
	flags.StringArrayVar(&k.identityFiles, "identity", nil, "file with age identities that open an encrypted database; may be repeated")
}

// addNewFlags adds the flags of commands that make a new database.
func (k *keySources) addNewFlags(flags *pflag.FlagSet) {
	flags.BoolVar(&k.encrypt, "encrypt", false, "encrypt the new database, with a passphrase unless --recipient or --identity is given")
	flags.StringArrayVar(&k.recipients, "recipient", nil, "with --encrypt, an age recipient (age1…) whose identity opens the database; may be repeated")
	flags.StringVar(&k.newFile, newPassphraseFlag, "", "with --encrypt, file with the passphrase of the new database")
}

// giveKeys puts the keys that the flags name into the options.
func (e *env) giveKeys(ctx context.Context, options *stardust.Options) (err error) {
	if !options.MustExist {
		options.Encryption, err = e.newEncryption(ctx)
	}
	if err == nil && options.Encryption == nil {
		options.Encryption, err = e.encryption(ctx)
	}
	return err
}

// newEncryption returns the keys of a new database, nil for a plain one.
func (e *env) newEncryption(ctx context.Context) (*stardust.Encryption, error) {
	switch {
	case !e.keys.encrypt && len(e.keys.recipients) > 0:
		return nil, usagef("--recipient requires --encrypt")
	case !e.keys.encrypt && e.keys.newFile != "":
		return nil, usagef("--%s requires --encrypt", newPassphraseFlag)
	case !e.keys.encrypt:
		return nil, nil
	case len(e.keys.recipients) == 0 && e.keys.newFile == "":
		o, err := e.encryption(ctx)
		if o != nil {
			o.Optional = false
			if len(o.Identities) > 0 {
				o.Passphrase, o.AskPassphrase = "", nil
			}
		}
		return o, err
	}
	o := &stardust.Encryption{Recipients: e.keys.recipients}
	var err error
	if e.keys.newFile != "" {
		o.Passphrase, err = readPassphrase(e.keys.newFile)
	}
	return o, err
}

// encryption returns the keys for existing databases, encrypted or not.
func (e *env) encryption(ctx context.Context) (*stardust.Encryption, error) {
	k := &e.keys
	o := &stardust.Encryption{Optional: true}
	for _, file := range k.identityFiles {
		text, err := readSecret(file)
		if err != nil {
			return nil, err
		}
		o.Identities = append(o.Identities, text)
	}
	var err error
	switch {
	case k.passphraseFile != "":
		o.Passphrase, err = readPassphrase(k.passphraseFile)
	case os.Getenv(passphraseVariable) != "":
		o.Passphrase = os.Getenv(passphraseVariable)
	case !k.silent:
		o.AskPassphrase = func(fresh bool) (string, error) { return e.askPassphrase(ctx, fresh) }
	}
	return o, err
}

func readSecret(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", errors.New("the key cannot be read: " + explain(err)) // it is not the database that is missing
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, longestSecret+1))
	if err == nil && len(text) > longestSecret {
		err = fmt.Errorf("%s: too large to be a key file", quote(file))
	}
	return string(text), err
}

// readPassphrase reads the first line of a file.
func readPassphrase(file string) (string, error) {
	text, err := readSecret(file)
	line, _, _ := bytes.Cut([]byte(text), []byte("\n"))
	line = bytes.TrimSuffix(line, []byte("\r"))
	if err == nil && len(line) == 0 {
		err = fmt.Errorf("%s: its first line, the passphrase, is empty", quote(file))
	}
	return string(line), err
}

var errNobodyToAsk = errors.New("the database is encrypted, and there is no terminal to ask for its passphrase: " +
	"give --passphrase-file, --identity or " + passphraseVariable)

// askPassphrase asks at the terminal, whatever standard input is. A new passphrase is
// asked for twice; one for an existing database is kept for the others of the command.
func (e *env) askPassphrase(ctx context.Context, fresh bool) (string, error) {
	if e.keys.asked != "" && !fresh {
		return e.keys.asked, nil
	}
	tty, err := openTerminal()
	if err != nil {
		return "", errNobodyToAsk
	}
	defer tty.Close()
	ask := func(prompt string) (string, error) {
		typed, err := readHidden(ctx, tty, tty, prompt)
		return typed, about("the terminal", err)
	}
	if !fresh {
		prompt := "Passphrase: "
		if e.keys.other != "" {
			prompt = "Passphrase of " + quote(e.keys.other) + ": "
		}
		e.keys.asked, err = ask(prompt)
		return e.keys.asked, err
	}
	first, err := ask("New passphrase: ")
	if err != nil {
		return "", err
	}
	if first == "" {
		return "", errors.New("the passphrase is empty; nothing was changed")
	}
	second, err := ask("The same again: ")
	if err == nil && first != second {
		err = errors.New("the two entries do not match; nothing was changed")
	}
	if err == nil {
		e.keys.asked = first
	}
	return first, err
}
