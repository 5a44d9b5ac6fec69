package open

import (
	"cmp"
	"context"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/objectstore"
)

// Keys only open databases; nothing is encrypted without --encrypt. Whoever gives a key to a
// command that makes a plain database must not be left believing otherwise.

// flagOrVariable returns the name of the flag or variable that gave a key, or nothing.
func (k *KeySources) flagOrVariable() string {
	switch {
	case k.PassphraseFile != "":
		return "--passphrase-file"
	case k.command != "":
		return passphraseCommandFlag
	case len(k.IdentityFiles) > 0:
		return "--identity"
	case k.Variable != "":
		return PassphraseVariable
	}
	return ""
}

// Given reports whether the command has a key without asking for one.
func (k *KeySources) Given() bool { return k.flagOrVariable() != "" }

// RefusePlain is called before data goes into a new, plain database. It refuses that if a key
// was given.
func (o *Opener) RefusePlain(name, advice string) error {
	if o.Keys.Given() {
		return unencryptedError(name, o.Keys.flagOrVariable(), advice)
	}
	return nil
}

func unencryptedError(name, source, advice string) error {
	return ui.Usagef("%s would not be encrypted, since %s only opens databases that are: %s", ui.Quote(name), source, advice)
}

// refusePlainFile refuses to create an unencrypted database file if a key was given.
func (o *Opener) refusePlainFile(file string) error {
	return o.RefusePlain(file, "make it with stardust create --encrypt, or leave the key out")
}

// OpensWithoutKey reports whether a file is a plain database.
func (o *Opener) OpensWithoutKey(file string) bool {
	db, err := stardust.Open(file, o.Options(true))
	if err == nil {
		_ = db.Close() // it was only read
	}
	return err == nil
}

// CheckPlainCopy is called before a plain database is copied to a new one. With the variable
// set, the job takes its data for encrypted, so that is refused; a key in a flag gets a
// warning. The advice may be empty.
func (o *Opener) CheckPlainCopy(name, advice string) error {
	if o.Keys.Variable != "" {
		return unencryptedError(name, PassphraseVariable, cmp.Or(advice, "stardust clone --encrypt makes an encrypted copy")+"; for a plain one, unset the variable")
	}
	o.WarnOfPlainCopy(name)
	return nil
}

// WarnOfPlainCopy says that the copy of a plain database is plain, if a key was given. Copies
// that protect against loss are never refused for that: no copy would be the greater harm.
func (o *Opener) WarnOfPlainCopy(name string) {
	if o.Keys.Given() {
		o.Warn("%s is not encrypted: %s only opens databases that are; see --encrypt of stardust create, clone and push", ui.Quote(name), o.Keys.flagOrVariable())
	}
}

func isEncrypted(store objectstore.Store) bool {
	_, encrypted := store.(*bucketdb.EncryptedStore)
	return encrypted
}

// opensWithoutKey reports whether the database in a store opens without a key.
func opensWithoutKey(ctx context.Context, store objectstore.Store) bool {
	_, err := bucketdb.Encrypt(ctx, store, &stardust.Encryption{Optional: true})
	return err == nil
}

// GuardPush returns the store as a push of a file will use it. It also returns bucketdb.ErrWasEncrypted,
// unless plain says that a plain database is meant. db is nil if the file is yet to be made.
func (o *Opener) GuardPush(ctx context.Context, to Remote, store objectstore.Store, db *stardust.DB, plain bool) (_ objectstore.Store, err error) {
	if db != nil && db.Encrypted() && !plain {
		store, err = bucketdb.Encrypt(ctx, store, &stardust.Encryption{Like: db})
	}
	if status.HasCode(err, stardust.CodeNotEncrypted) {
		err = bucketdb.ErrEncrypted
	}
	if err != nil {
		return nil, err
	}
	err = to.Cache(store).Admit(ctx, store)
	switch {
	case err != nil && plain:
		err = to.Cache(store).AllowPlain()
	case err == nil && !plain && !isEncrypted(store):
		o.WarnOfPlainCopy(Redacted(to.Text))
	}
	return store, err
}
