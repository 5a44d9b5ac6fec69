//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"encoding/json/v2"
	"errors"
	"reflect"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/documents"
)

// Each call that takes options has a struct whose tags name them.

// readOptions fills such a struct from a document, which may be 0.
func readOptions(handle C.stardust_document, into any) error {
	given, err := borrowDocument(handle, true)
	if err != nil {
		return err
	}
	return decodeOptions(given, into)
}

// parseOptions fills such a struct from DUST or JSON, which may be NULL.
func parseOptions(text *C.stardust_const_char, into any) error {
	given, err := parseText("options", text)
	if err != nil {
		return err
	}
	return decodeOptions(given, into)
}

// decodeOptions refuses an unknown option, and one of the wrong type. Its errors name the option, but not the value, which may
// be a secret. given may be nil.
func decodeOptions(given *stardust.Document, into any) error {
	if given == nil {
		return nil
	}
	root, err := documents.Root(given)
	if err != nil {
		return err
	}
	if root.Kind() != dust.Object {
		return newError(stardust.StatusInvalidArgument, "options: must be an object, not "+root.Kind().String())
	}
	err = json.Unmarshal(dust.AppendJSON(nil, root), into, json.RejectUnknownMembers(true))
	bad, ok := errors.AsType[*json.SemanticError](err)
	if !ok {
		return err
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(string(bad.JSONPointer), "/"), "/")
	if errors.Is(bad, json.ErrUnknownName) {
		return newError(stardust.StatusInvalidArgument, "options: "+strconv.Quote(bad.JSONPointer.LastToken())+" is not known")
	}
	if reason, ok := errors.AsType[optionReason](bad.Err); ok {
		return optionError(name, string(reason))
	}
	return optionError(name, "must be "+describeType(bad.GoType))
}

// describeType says what JSON an option of some type takes.
func describeType(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Bool:
		return "true or false"
	case reflect.Int, reflect.Int64:
		return "a whole number"
	case reflect.Uint32:
		return "a whole number that is not negative"
	case reflect.Slice:
		return "an array of strings"
	}
	return "a string"
}

// optionReason is why the decoder of an option's own type refuses a value.
type optionReason string

func (r optionReason) Error() string { return string(r) }

func optionError(name, reason string) error {
	return newError(stardust.StatusInvalidArgument, "options: "+name+": "+reason)
}
