package s3

import (
	"errors"
	"net/http"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// version returns the version that the request is about, "" being the latest.
func (q *request) version() string {
	if version := q.query.Get("versionId"); version != "null" {
		return version
	}
	return ""
}

// versionFailure distinguishes a missing version from a missing object.
func versionFailure(err error, o *objectstore.GetOptions) error {
	if errors.Is(err, objectstore.ErrNotFound) && o.Version != "" {
		return s3err.NoSuchVersion.Wrap(err)
	}
	return err
}

// onlyLatest refuses a request for any version but the latest, where a Store has only
// that one.
func (x *exchange) onlyLatest() error {
	if x.version() == "" {
		return nil
	}
	asked, err := x.stat()
	if err != nil {
		return err
	}
	latest, err := x.statVersion("")
	if err == nil && latest.Meta.Version != asked.Meta.Version {
		err = s3err.OperationNotImplemented.New("this for an earlier version")
	}
	return err
}

// versioning serves GetBucketVersioning.
func (x settings) versioning() error {
	if !x.options.Versioned {
		return x.writeDocument(http.StatusOK, document.NewEmpty("VersioningConfiguration"))
	}
	return x.writeDocument(http.StatusOK, document.VersioningConfiguration{Status: "Enabled"})
}

// putVersioning serves PutBucketVersioning, which can only ask for the current state.
func (x settings) putVersioning() error {
	if !x.options.Versioned {
		return x.notImplemented()
	}
	status := ""
	err := x.readDocument("VersioningConfiguration", false, func(child xmlChild) (err error) {
		if child.name() != "Status" {
			return child.skip()
		}
		status, err = child.text()
		return err
	})
	switch {
	case err != nil:
		return err
	case status == "Suspended":
		return s3err.OperationNotImplemented.New("suspending versioning")
	case status != "Enabled":
		return s3err.MalformedXML.New()
	}
	if store, ok := x.bucket.store.(MarkerStore); ok {
		if err := store.EnableVersioning(x.r.Context()); err != nil {
			return err
		}
	}
	x.writeEmpty()
	return nil
}
