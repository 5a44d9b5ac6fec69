package main

import (
	"fmt"
	"os"
)

// Keys only open databases; nothing is encrypted without --encrypt. Whoever gives a key to a
// command that makes a plain database must not be left believing otherwise.

// flag returns the name of a flag that gave a key, or nothing.
func (k *keySources) flag() string {
	switch {
	case k.passphraseFile != "":
		return "--passphrase-file"
	case len(k.identityFiles) > 0:
		return "--identity"
	}
	return ""
}

// given reports whether the command has a key without asking for one.
func (k *keySources) given() bool { return k.flag() != "" || os.Getenv(passphraseVariable) != "" }

// refusePlain is called before data goes into a new, plain database. It refuses that if a flag
// gave a key. The variable is no reason to refuse, since it may be set for other files.
func (e *env) refusePlain(name, advice string) error {
	if flag := e.keys.flag(); flag != "" {
		return usagef("%s would not be encrypted, since %s only opens databases that are: %s", quote(name), flag, advice)
	}
	return nil
}

// refusePlainFile is refusePlain for a file that a command makes from nothing.
func (e *env) refusePlainFile(file string) error {
	return e.refusePlain(file, "make it with stardust create --encrypt, or leave the key out")
}

// warnPlain says that a new database is not encrypted, if a key was given. That is all for
// copies of a plain database: a backup should not fail over a key that it does not need.
func (e *env) warnPlain(name string) {
	const text = "%s is not encrypted: %s only opens databases that are; see --encrypt of stardust create, clone and push"
	if flag := e.keys.flag(); flag != "" { // even with --quiet
		fmt.Fprintln(e.err, printable(fmt.Sprintf(text, quote(name), flag)))
	} else if e.keys.given() {
		e.notice(text, quote(name), passphraseVariable)
	}
}
