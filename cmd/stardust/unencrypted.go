package main

import (
	"cmp"
	"fmt"

	"github.com/stardustdb/stardust"
)

// Keys only open databases; nothing is encrypted without --encrypt. Whoever gives a key to a
// command that makes a plain database must not be left believing otherwise.

// source returns the name of the flag or variable that gave a key, or nothing.
func (k *keySources) source() string {
	switch {
	case k.passphraseFile != "":
		return "--passphrase-file"
	case len(k.identityFiles) > 0:
		return "--identity"
	case k.variable != "":
		return passphraseVariable
	}
	return ""
}

// given reports whether the command has a key without asking for one.
func (k *keySources) given() bool { return k.source() != "" }

// refusePlain is called before data goes into a new, plain database. It refuses that if a key
// was given.
func (e *env) refusePlain(name, advice string) error {
	if e.keys.given() {
		return plainError(name, e.keys.source(), advice)
	}
	return nil
}

func plainError(name, source, advice string) error {
	return usagef("%s would not be encrypted, since %s only opens databases that are: %s", quote(name), source, advice)
}

// refusePlainFile is refusePlain for a file that a command makes from nothing.
func (e *env) refusePlainFile(file string) error {
	return e.refusePlain(file, "make it with stardust create --encrypt, or leave the key out")
}

// opensWithoutKey reports whether a file is a plain database.
func (e *env) opensWithoutKey(file string) bool {
	db, err := stardust.Open(file, e.options(true))
	if err == nil {
		_ = db.Close() // it was only read
	}
	return err == nil
}

// checkPlainCopy is called before a plain database is copied to a new one. With the variable
// set, the job takes its data for encrypted, so that is refused; a key in a flag gets a
// warning, even with --quiet. The advice may be empty.
func (e *env) checkPlainCopy(name, advice string) error {
	if e.keys.variable != "" {
		return plainError(name, passphraseVariable, cmp.Or(advice, "stardust clone --encrypt makes an encrypted copy")+"; for a plain one, unset the variable")
	}
	if e.keys.given() {
		const text = "%s is not encrypted: %s only opens databases that are; see --encrypt of stardust create, clone and push"
		fmt.Fprintln(e.err, printable(fmt.Sprintf(text, quote(name), e.keys.source())))
	}
	return nil
}
