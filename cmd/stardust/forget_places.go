package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
)

// readPlaces reads the file's places, and finds REMOTE among them. Those of a bucket's cache are not the user's.
func (f *forget) readPlaces(ctx context.Context, db *stardust.DB) (err error) {
	if !f.inBucket {
		f.places, err = db.Places(ctx)
	}
	if f.DetachFrom != "" {
		f.DetachFrom = recordedName(f.places, f.DetachFrom)
	}
	return err
}

// recordedName returns the name under which a file knows a place that the user has typed, or else
// that text. The place need not exist any more.
func recordedName(places []stardust.Place, text string) string {
	spellings := []string{text}
	typed, err := open.FindPlace(text)
	if err == nil {
		name, _ := typed.Absolute() // or it matches none
		spellings = append(spellings, name)
	}
	for _, place := range places {
		same := func(name string) bool { return strings.TrimSuffix(name, "/") == strings.TrimSuffix(place.Name, "/") }
		if slices.ContainsFunc(spellings, same) {
			return place.Name
		}
	}
	return text
}

// describePlace says what a place is to the file.
func describePlace(e *env, place stardust.Place) string {
	text := e.Name(open.Redacted(place.Name))
	if place.Origin {
		text += " (the origin)"
	}
	if place.Revision != 0 {
		text += fmt.Sprintf(", for which revision %d stays", place.Revision)
	}
	return text
}

// detaches reports whether the command makes the file forget a place.
func (f *forget) detaches(place stardust.Place) bool {
	return f.Detach && (f.DetachFrom == "" || f.DetachFrom == place.Name)
}

// noticeOrigin tells of an origin that could not be detached.
func (f *forget) noticeOrigin(ctx context.Context, e *env, db *stardust.DB) {
	if !slices.ContainsFunc(f.places, func(p stardust.Place) bool { return p.Origin && f.detaches(p) }) {
		return
	}
	keep, err := bucketdb.Kept(ctx, db)
	if err == nil && keep != bucketdb.KeepAll {
		e.Notice("the file keeps its origin, since some of its content is only there; run stardust pull --keep all, and then detach again")
	}
}

func (f *forget) printPlaces(e *env) {
	for _, place := range f.places {
		switch {
		case f.detaches(place):
			e.Println(f.tense("Detached from ", "Would detach from ") + e.Name(open.Redacted(place.Name)) + ".")
		case f.DryRun:
			e.Println("Place: " + describePlace(e, place) + ".")
		}
	}
}
