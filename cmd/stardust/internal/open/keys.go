package open

import (
	"context"
	"io"

	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// PassphraseVariable is the environment variable that may have the passphrase.
const PassphraseVariable = "STARDUST_PASSPHRASE"

// NewPassphraseFlag names a file with a passphrase that opens nothing yet.
const NewPassphraseFlag = "new-passphrase-file"

// KeySources say where the keys of encrypted databases come from.
type KeySources struct {
	PassphraseFile string
	command        string // prints the passphrase
	IdentityFiles  []string
	Variable       string // the value of PassphraseVariable
	// What follows is for a new database.
	Encrypt    bool
	recipients []string
	newFile    string // with its passphrase

	// What was read from those.
	passphrase *passphrase
	identities []string

	Asked  string // the passphrase that was typed
	other  string // the file that it did not open, while that one's is asked for
	Silent bool   // nobody is to be asked

	opened func(number int) // is told which key opened a database; may be nil
}

// AddFlags adds the flags that name the keys of existing databases.
func (k *KeySources) AddFlags(flags *pflag.FlagSet) {
	k.passphrase, k.identities = nil, nil // the demo runs several command lines
	flags.StringVar(&k.PassphraseFile, "passphrase-file", "", "file with the passphrase of an encrypted database; otherwise "+PassphraseVariable+" or the terminal")
	flags.StringVar(&k.command, "passphrase-command", "", "shell command that prints the passphrase of an encrypted database")
	flags.StringArrayVar(&k.IdentityFiles, "identity", nil, "file with age identities that open an encrypted database; may be repeated")
}

// AddNewFlags adds the flags of commands that make a new database.
func (k *KeySources) AddNewFlags(flags *pflag.FlagSet) {
	flags.BoolVar(&k.Encrypt, "encrypt", false, "encrypt the new database, with a passphrase unless --recipient or --identity is given")
	flags.StringArrayVar(&k.recipients, "recipient", nil, "with --encrypt, an age recipient (age1…) whose identity opens the database; may be repeated")
	flags.StringVar(&k.newFile, NewPassphraseFlag, "", "with --encrypt, file with the passphrase of the new database")
}

// GiveKeys puts the keys that the flags name into the options.
func (o *Opener) GiveKeys(ctx context.Context, options *stardust.Options) (err error) {
	if !options.MustExist {
		options.Encryption, err = o.NewEncryption(ctx)
	}
	if err == nil && options.Encryption == nil {
		options.Encryption, err = o.Encryption(ctx)
	}
	return err
}

// NewEncryption returns the keys of a new database, nil for a plain one.
func (o *Opener) NewEncryption(ctx context.Context) (*stardust.Encryption, error) {
	switch {
	case !o.Keys.Encrypt && len(o.Keys.recipients) > 0:
		return nil, ui.Usagef("--recipient requires --encrypt")
	case !o.Keys.Encrypt && o.Keys.newFile != "":
		return nil, ui.Usagef("--%s requires --encrypt", NewPassphraseFlag)
	case !o.Keys.Encrypt:
		return nil, nil
	case len(o.Keys.recipients) == 0 && o.Keys.newFile == "":
		return o.newFromGivenKeys(ctx)
	}
	with := &stardust.Encryption{Recipients: o.Keys.recipients}
	var err error
	if o.Keys.newFile != "" {
		with.Passphrase, err = ReadPassphrase(o.Keys.newFile)
	}
	return with, err
}

// newFromGivenKeys returns the keys that open databases as those of a new one: the identities,
// or else the passphrase.
func (o *Opener) newFromGivenKeys(ctx context.Context) (*stardust.Encryption, error) {
	with, err := o.Encryption(ctx)
	if err != nil {
		return nil, err
	}
	with.Optional = false
	switch {
	case len(with.Identities) > 0:
		with.Passphrase, with.AskPassphrase = "", nil
	case o.Keys.passphrase != nil:
		with.Passphrase, err = o.Keys.passphrase.forNewKey()
	}
	return with, err
}

// Encryption returns the keys for existing databases, encrypted or not.
func (o *Opener) Encryption(ctx context.Context) (*stardust.Encryption, error) {
	k := &o.Keys
	if err := k.read(ctx, o.ErrForChild()); err != nil {
		return nil, err
	}
	with := &stardust.Encryption{Optional: true, Identities: k.identities, Opened: k.opened}
	switch {
	case k.passphrase != nil:
		k.passphrase.give(with)
	case !k.Silent:
		o.giveTyped(ctx, with)
	}
	return with, nil
}

// read reads the keys that the flags name, once: a file may be a pipe.
func (k *KeySources) read(ctx context.Context, problems io.Writer) error {
	for _, file := range k.IdentityFiles[len(k.identities):] {
		text, err := readKeyFile(file)
		if err != nil {
			return keyFileError(err)
		}
		k.identities = append(k.identities, text)
	}
	switch {
	case k.passphrase != nil:
	case k.command != "" && k.PassphraseFile != "":
		return ui.Usagef("%s and --passphrase-file cannot be used together", passphraseCommandFlag)
	case k.command != "":
		p, err := passphraseFrom(ctx, k.command, problems)
		if err != nil {
			return err
		}
		k.passphrase = &p
	case k.PassphraseFile != "":
		p, err := passphraseIn(k.PassphraseFile)
		if err != nil {
			return err
		}
		k.passphrase = &p
	case k.Variable != "":
		k.passphrase = new(passphraseOf(PassphraseVariable, k.Variable))
	}
	return nil
}
