//go:build cgo

package main

// #include "cgo.h"
import "C"

import (
	"strconv"

	"github.com/stardustdb/stardust"
)

// readOptions calls set with each member of a document of options, which may be 0.
func readOptions(handle C.stardust_document, set func(name string, value stardust.Value) error) error {
	given, err := borrow(handle, true)
	if err != nil || given == nil {
		return err
	}
	root, err := given.Root()
	if err != nil {
		return err
	}
	if root.Kind() != stardust.ValueObject {
		return refused(stardust.StatusInvalidArgument, "options: must be an object, not "+root.Kind().String())
	}
	for name, value := range root.Members() {
		if err := set(name, value); err != nil {
			return err
		}
	}
	return nil
}

func unknownOption(name string) error {
	return refused(stardust.StatusInvalidArgument, "options: "+strconv.Quote(name)+" is not known")
}

// checkOption returns the error for a value that is not ok.
func checkOption(name string, value stardust.Value, ok bool) error {
	if ok {
		return nil
	}
	return refused(stardust.StatusInvalidArgument, "options: "+name+" can't be "+value.String())
}

// textsOf returns the texts of an array, and whether the value is an array of texts.
func textsOf(value stardust.Value) (texts []string, ok bool) {
	for item := range value.Items() {
		text, ok := item.Text()
		if !ok {
			return nil, false
		}
		texts = append(texts, text)
	}
	return texts, value.Kind() == stardust.ValueArray
}
