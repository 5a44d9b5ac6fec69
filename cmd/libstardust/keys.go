//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"unicode/utf8"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/bucketurl"
)

// keyring returns the keys of the database. For a URL, those of its replica would reach no other machine.
func (d *database) keyring() bucketurl.Keyring {
	if d.bucket == nil {
		return d.db
	}
	return d.bucket.Keyring(d.ctx)
}

//export stardust_db_keys
func stardust_db_keys(handle C.stardust_db) C.stardust_result {
	d, err := databaseOf(handle)
	if err != nil {
		return fail(err)
	}
	keys, err := d.keyring().Keys()
	return valueResult(append([]stardust.Key{}, keys...), err) // an array, also when there are none
}

//export stardust_db_add_passphrase
func stardust_db_add_passphrase(handle C.stardust_db, passphrase, label *C.stardust_const_char) C.stardust_result {
	if passphrase == nil {
		return fail(nullArgumentError("passphrase"))
	}
	d, err := databaseOf(handle)
	if err != nil {
		return fail(err)
	}
	secret := C.GoString(passphrase)
	if !utf8.ValidString(secret) { // the options of an open could never carry such a passphrase
		return fail(newError(stardust.StatusInvalidArgument, "passphrase: it is not UTF-8"))
	}
	return valueResult(d.keyring().AddPassphrase(secret, C.GoString(label)))
}

//export stardust_db_add_recipient
func stardust_db_add_recipient(handle C.stardust_db, recipient *C.stardust_const_char) C.stardust_result {
	if recipient == nil {
		return fail(nullArgumentError("recipient"))
	}
	d, err := databaseOf(handle)
	if err != nil {
		return fail(err)
	}
	return valueResult(d.keyring().AddRecipient(C.GoString(recipient)))
}

//export stardust_db_remove_key
func stardust_db_remove_key(handle C.stardust_db, number C.int32_t) C.stardust_result {
	d, err := databaseOf(handle)
	if err != nil {
		return fail(err)
	}
	return fail(d.keyring().RemoveKey(int(number)))
}
