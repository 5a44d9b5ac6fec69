// Package seal encrypts what a database file holds, and keeps the file's key.
//
// Its nouns:
//
//   - The file's [Key] is random and never changes. [Keys] are derived from it, one
//     for each purpose, for one file alone.
//   - A [Cipher] makes a [Seal] for each random salt, and a Seal encrypts messages
//     so that a change to any of them is noticed.
//   - A [Slot] has the file's key, encrypted to a passphrase or to an age recipient
//     (age-encryption.org). Any one of a file's slots opens it.
//
// docs/design/formats.md describes every byte.
package seal
