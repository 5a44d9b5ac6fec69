package main

import (
	"context"

	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust"
)

// passphraseVariable is the environment variable that may have the passphrase.
const passphraseVariable = "STARDUST_PASSPHRASE"

// newPassphraseFlag names a file with a passphrase that opens nothing yet.
const newPassphraseFlag = "new-passphrase-file"

// keySources say where the keys of encrypted databases come from.
type keySources struct {
	passphraseFile string
	identityFiles  []string
	variable       string // the value of passphraseVariable
	// What follows is for a new database.
	encrypt    bool
	recipients []string
	newFile    string // with its passphrase

	// What was read from those.
	passphrase *passphrase
	identities []string

	asked  string // the passphrase that was typed
	other  string // the file that it did not open, while that one's is asked for
	silent bool   // nobody is to be asked

	opened func(number int) // is told which key opened a database; may be nil
}

func (k *keySources) addFlags(flags *pflag.FlagSet) {
	k.passphrase, k.identities = nil, nil // the demo runs several command lines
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
		return e.newFromGivenKeys(ctx)
	}
	o := &stardust.Encryption{Recipients: e.keys.recipients}
	var err error
	if e.keys.newFile != "" {
		o.Passphrase, err = readPassphrase(e.keys.newFile)
	}
	return o, err
}

// newFromGivenKeys returns the keys that open databases as those of a new one: the identities,
// or else the passphrase.
func (e *env) newFromGivenKeys(ctx context.Context) (*stardust.Encryption, error) {
	o, err := e.encryption(ctx)
	if err != nil {
		return nil, err
	}
	o.Optional = false
	switch {
	case len(o.Identities) > 0:
		o.Passphrase, o.AskPassphrase = "", nil
	case e.keys.passphrase != nil:
		o.Passphrase, err = e.keys.passphrase.forNewKey()
	}
	return o, err
}

// encryption returns the keys for existing databases, encrypted or not.
func (e *env) encryption(ctx context.Context) (*stardust.Encryption, error) {
	k := &e.keys
	if err := k.read(); err != nil {
		return nil, err
	}
	o := &stardust.Encryption{Optional: true, Identities: k.identities, Opened: k.opened}
	switch {
	case k.passphrase != nil:
		k.passphrase.give(o)
	case !k.silent:
		e.giveTyped(ctx, o)
	}
	return o, nil
}

// read reads the keys that the flags name, once: a file may be a pipe.
func (k *keySources) read() error {
	for _, file := range k.identityFiles[len(k.identities):] {
		text, err := readKeyFile(file)
		if err != nil {
			return keyFileError(err)
		}
		k.identities = append(k.identities, text)
	}
	switch {
	case k.passphrase != nil:
	case k.passphraseFile != "":
		p, err := passphraseIn(k.passphraseFile)
		if err != nil {
			return err
		}
		k.passphrase = &p
	case k.variable != "":
		k.passphrase = new(passphraseOf(passphraseVariable, k.variable))
	}
	return nil
}
