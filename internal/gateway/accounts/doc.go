// Package accounts records who may use a server: users with passwords, tokens for
// programs, and share links, all in one small file.
//
// There are four nouns. A [File] is that file, read again when it changes. A [User] has
// a name and a password, stored as an argon2id hash. A [Token] is a random secret,
// stored as a SHA-256 hash. A [Link] has such a secret too, or else is signed and not
// stored. Each yields a [grant.Grant].
package accounts
