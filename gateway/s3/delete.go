package s3

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// maxDeletes is how many keys a DeleteObjects may name.
const maxDeletes = 1000

// answerGrowth bounds the memory that a DeleteObjects takes, in sizes of its body.
const answerGrowth = 8

// deletes remove objects.
type deletes struct{ *exchange }

// one serves DeleteObject. Deleting a missing object succeeds.
func (x deletes) one() error {
	condition, err := parseDeleteCondition(x.r.Header.Get("If-Match"), x.header("X-Amz-If-Match-Last-Modified-Time"), x.header("X-Amz-If-Match-Size"))
	if err != nil {
		return err
	}
	if named, err := x.namesVersion(x.query.Get("versionId")); err != nil {
		return err
	} else if named {
		return x.oneVersion(x.query.Get("versionId"), condition)
	}
	store, marker := newDeleter(x.bucket.store)
	if condition.none() {
		if err := x.checkDelete(x.path); err != nil {
			return err
		}
		if err := store.Delete(x.r.Context(), x.path); err != nil && !errors.Is(err, objectstore.ErrNotFound) {
			return err
		}
	} else if err := x.matching(store, x.path, condition); err != nil {
		return err
	}
	if id := marker(x.path); id != "" {
		x.setDeleteMarker(id)
	}
	x.writeStatus(http.StatusNoContent)
	return nil
}

// checkDelete calls Options.CheckDelete.
func (x *exchange) checkDelete(path objectstore.Path) error {
	if x.options.CheckDelete == nil || x.bucketName != x.options.Bucket {
		return nil
	}
	return x.options.CheckDelete(x.r.Context(), path)
}

// unimplemented is the Failure of a header that asks for something unsupported.
func unimplemented(header string) *Failure {
	return s3err.NotImplemented.New().With("Header", header)
}

// many serves DeleteObjects.
func (x deletes) many() error {
	var paths []objectstore.Path
	conditions := make(map[objectstore.Path]deleteCondition)
	versions := make(map[objectstore.Path][]namedVersion)
	refused := make(map[string]*Failure)
	count, quiet := 0, false
	err := x.readDocument("Delete", true, func(c xmlChild) error {
		switch c.name() {
		case "Quiet":
			text, err := c.text()
			quiet = strings.TrimSpace(text) == "true"
			return err
		case "Object":
		default:
			return c.skip()
		}
		if count++; count > maxDeletes {
			return errors.New("more than 1000 keys")
		}
		var object struct{ Key, VersionId, ETag, LastModifiedTime, Size string }
		if err := c.decode(&object); err != nil {
			return err
		}
		if object.Key == "" {
			return errors.New("an Object without Key")
		}
		path, err := parseKey(object.Key)
		if err == nil {
			err = x.allow(x.bucketName, object.Key, true)
		}
		var condition deleteCondition
		if err == nil {
			condition, err = parseDeleteCondition(object.ETag, strings.TrimSpace(object.LastModifiedTime), strings.TrimSpace(object.Size))
		}
		id, named := strings.TrimSpace(object.VersionId), false
		if err == nil {
			named, err = x.namesVersion(id)
		}
		switch {
		case err != nil:
			refused[object.Key] = asFailure(err)
		case named:
			versions[path] = append(versions[path], namedVersion{id, condition})
		case condition.none():
			paths = append(paths, path)
		default:
			conditions[path] = condition
		}
		return nil
	})
	if err != nil {
		return err
	}
	if count == 0 {
		return malformedXML(errors.New("no keys"))
	}
	// The keys are kept until the client has read the answer, which repeats them escaped.
	release, err := x.takeForDocument(answerGrowth)
	if err != nil {
		return err
	}
	defer release()
	var d document.DeleteResult
	for key, failure := range refused {
		d.Error = append(d.Error, deleteError(key, failure))
	}
	store, marker := newDeleter(x.bucket.store)
	done := func(path objectstore.Path, err error) {
		switch {
		case err != nil:
			d.Error = append(d.Error, deleteError(string(path), x.failureOf(err)))
		case !quiet:
			id := marker(path)
			d.Deleted = append(d.Deleted, document.Deleted{Key: string(path), DeleteMarker: id != "", DeleteMarkerVersionID: id})
		}
	}
	deleted, failures := x.versions(versions)
	for _, f := range failures {
		e := deleteError(string(f.path), x.failureOf(f.err))
		e.VersionID = f.id
		d.Error = append(d.Error, e)
	}
	if !quiet {
		d.Deleted = deleted
	}
	for _, path := range slices.Sorted(maps.Keys(conditions)) {
		done(path, x.matching(store, path, conditions[path]))
	}
	paths = slices.DeleteFunc(paths, func(path objectstore.Path) bool {
		err := x.checkDelete(path)
		if err != nil {
			done(path, err)
		}
		return err != nil
	})
	for path, err := range objectstore.DeleteAll(x.r.Context(), store, slices.Values(paths)) {
		done(path, err)
	}
	return x.writeDocument(http.StatusOK, d)
}

func deleteError(key string, failure *Failure) document.DeleteError {
	return document.DeleteError{Key: key, Code: failure.Code(), Message: failure.Message}
}
