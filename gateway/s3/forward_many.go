package s3

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/gateway/s3/internal/rename"
	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/objectstore"
)

// list forwards a listing of objects, versions or uploads. Other parameters than those of listings
// are left out: to some server they may mean a setting of the whole bucket.
func (x forwards) list() error {
	_, prefix := x.upstream().S3Location()
	op, marker, query := objectstore.OpList, "marker", x.parameters("delimiter", "encoding-type", "max-keys")
	switch x.operation {
	case "ListObjectsV2":
		marker, query = "start-after", append(query, x.parameters("list-type", "continuation-token", "fetch-owner")...)
	case "ListObjectVersions":
		op, marker, query = objectstore.OpVersions, "key-marker", append(query, x.parameters("versions", "version-id-marker")...)
	case "ListMultipartUploads":
		op, marker, query = objectstore.OpListMultiparts, "key-marker", append(query, x.parameters("uploads", "upload-id-marker", "max-uploads")...)
	}
	if whole := prefix + x.query.Get("prefix"); whole != "" {
		query = append(query, auth.Param{Key: "prefix", Value: whole})
	}
	after := x.query.Get(marker)
	fromMarker := append(slices.Clip(query), auth.Param{Key: marker, Value: prefix + after})
	if after != "" {
		query = fromMarker
	}
	response, page, err := x.listPage(op, query)
	if err == nil && page.HadPrefixItself && after == "" {
		// That object has no name here, and would take a place in the page.
		response, page, err = x.listPage(op, fromMarker)
	}
	if err != nil {
		return err
	}
	x.upstream().Compare(x.context(), page.Latest...)
	return x.relayDocument(response, page.Document)
}

func (x forwards) listPage(op string, query []auth.Param) (*objectstore.S3Response, rename.Result, error) {
	request, err := x.newRequest(op, query)
	if err != nil {
		return nil, rename.Result{}, err
	}
	return x.exchangeDocument(request)
}

// exchangeDocument sends a request for the bucket, and returns its answer under the names that clients know.
func (x forwards) exchangeDocument(request *objectstore.S3Request) (*objectstore.S3Response, rename.Result, error) {
	response, err := x.upstream().ForwardS3(x.context(), request)
	if err != nil {
		return nil, rename.Result{}, err
	}
	defer response.Body.Close()
	answer, err := x.receive(response)
	return response, x.renamed(answer), err
}

// deletion is the body of a DeleteObjects.
type deletion struct {
	XMLName xml.Name `xml:"http://s3.amazonaws.com/doc/2006-03-01/ Delete"`
	Object  []deletedObject
	Quiet   bool `xml:",omitempty"`
}

type deletedObject struct {
	Key                          string
	VersionID                    string `xml:"VersionId,omitempty"`
	ETag, LastModifiedTime, Size string `xml:",omitempty"`
}

// deleteMany forwards a DeleteObjects. Its body is written anew, so that the bucket cannot read
// other keys in it than were read here.
func (x forwards) deleteMany() error {
	asked, refused, err := x.readDeletion()
	if err != nil {
		return err
	}
	release, err := x.takeForDocument(answerGrowth)
	if err != nil {
		return err
	}
	defer release()
	if len(asked.Object) == 0 {
		return x.writeDocument(http.StatusOK, document.DeleteResult{Error: refused})
	}
	request, err := x.deletionRequest(asked)
	if err != nil {
		return err
	}
	response, answer, err := x.exchangeDocument(request)
	_, prefix := x.upstream().S3Location()
	ctx := clock.WithSharedWait(x.context())
	for _, object := range asked.Object {
		key := strings.TrimPrefix(object.Key, prefix)
		if err == nil && object.VersionID == "" && answer.Root == "DeleteResult" && !answer.Failed[key] {
			x.upstream().Deleted(ctx, objectstore.Path(key))
		} else {
			x.upstream().Invalidate(ctx, objectstore.Path(key), err)
		}
	}
	if err != nil {
		return err
	}
	var more bytes.Buffer
	if err := xml.NewEncoder(&more).EncodeElement(refused, xml.StartElement{Name: xml.Name{Local: "Error"}}); err != nil {
		return err
	}
	return x.relayDocument(response, rename.Append(answer.Document, more.Bytes()))
}

// readDeletion returns what the client asks for with whole keys, and the errors of the objects that it may not name.
func (x forwards) readDeletion() (asked deletion, refused []document.DeleteError, _ error) {
	err := x.readDocument("Delete", true, func(c xmlChild) error {
		switch c.name() {
		case "Quiet":
			text, err := c.text()
			asked.Quiet = strings.TrimSpace(text) == "true"
			return err
		case "Object":
		default:
			return c.skip()
		}
		var object deletedObject
		if err := c.decode(&object); err != nil {
			return err
		}
		if object.Key == "" || len(asked.Object)+len(refused) == maxDeletes {
			return errors.New("an Object without Key, or more than 1000")
		}
		key, err := x.wholeKey(object.Key)
		if err == nil {
			err = x.allow(x.bucketName, object.Key, true)
		}
		if err == nil && leadsAway(object.VersionID) {
			err = s3err.NoSuchVersion.New()
		}
		if err == nil && object.VersionID == "" && object.ETag == "" {
			err = x.checkDelete(objectstore.Path(object.Key))
		}
		if err != nil {
			refused = append(refused, deleteError(object.Key, asFailure(err)))
			return nil
		}
		object.Key = string(key)
		asked.Object = append(asked.Object, object)
		return nil
	})
	if err == nil && len(asked.Object)+len(refused) == 0 {
		err = malformedXML(errors.New("no keys"))
	}
	return asked, refused, err
}

func (x forwards) deletionRequest(asked deletion) (*objectstore.S3Request, error) {
	body, err := document.Marshal(asked)
	if err != nil {
		return nil, err
	}
	request, err := x.newRequest(objectstore.OpDeleteAll, x.parameters("delete"))
	if err != nil {
		return nil, err
	}
	for name := range request.Header {
		if protectsBody(name) {
			delete(request.Header, name)
		}
	}
	sum := md5.Sum(body)
	request.Header["Content-Md5"] = []string{base64.StdEncoding.EncodeToString(sum[:])}
	request.Body = objectstore.Bytes(body)
	return request, nil
}
