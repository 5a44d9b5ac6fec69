package s3

import (
	"cmp"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/gateway/s3/internal/checksum"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/gateway/s3/internal/policy"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// maxForm bounds a form without its file, in bytes.
const maxForm = 128 << 10

// formOps serves PostObject, an upload from a web page's form.
type formOps struct{ *exchange }

// form holds the fields of an upload form, and its unread file.
type form struct {
	fields map[string]string // by their names in lower case
	file   io.Reader
	policy *policy.Policy // nil when nobody signed
}

// post serves PostObject. The signature is in the form.
func (x formOps) post() error {
	if err := x.setCORSHeaders(); err != nil {
		return err
	}
	f, err := x.read()
	if err != nil {
		return err
	}
	if x.identity, err = x.h.auth.VerifyForm(f.fields); err != nil {
		return err
	}
	if err := x.begin(); err != nil {
		return err
	}
	if err := x.checkPolicy(&f); err != nil {
		return err
	}
	key, ok := f.fields["key"]
	if !ok {
		return s3err.FormFieldMissing.New("key").Argument("key", "")
	}
	x.key = key
	if x.path, err = parseKey(key); err != nil {
		return err
	}
	if err := x.checkAccess(x.bucketName, key, true); err != nil {
		return err
	}
	if x.bucket, err = x.h.bucket(x.r.Context(), x.bucketName); err != nil {
		return err
	}
	return x.store(&f)
}

// read reads the form up to its file.
func (x formOps) read() (f form, err error) {
	kind, parameters, err := mime.ParseMediaType(x.r.Header.Get("Content-Type"))
	switch {
	case kind != "multipart/form-data":
		return f, s3err.PreconditionFailed.New().With("Condition", "Bucket POST must be of the enclosure-type multipart/form-data")
	case err != nil || parameters["boundary"] == "":
		return f, s3err.FormMalformed.Wrap(err)
	case x.r.ContentLength < 0:
		return f, s3err.ContentLengthMissing.New()
	}
	limit := &io.LimitedReader{R: x.rawBody(), N: maxForm}
	reader := multipart.NewReader(limit, parameters["boundary"])
	f.fields = make(map[string]string)
	for {
		part, err := reader.NextRawPart()
		if err != nil {
			if errors.Is(err, io.EOF) && limit.N > 0 && len(f.fields) > 0 {
				return f, s3err.FormFile.New()
			}
			return f, s3err.FormMalformed.Wrap(err)
		}
		name := strings.ToLower(part.FormName())
		if name == "file" {
			limit.N = x.r.ContentLength
			f.file = part
			f.fields["key"] = strings.ReplaceAll(f.fields["key"], "${filename}", part.FileName())
			if f.fields["key"] == "" {
				delete(f.fields, "key")
			}
			return f, nil
		}
		value, err := io.ReadAll(part)
		if err != nil {
			return f, s3err.FormMalformed.Wrap(err)
		}
		if _, twice := f.fields[name]; name == "" || twice {
			return f, s3err.FormMalformed.New()
		}
		f.fields[name] = string(value)
	}
}

// checkPolicy compares the form with its policy.
func (x formOps) checkPolicy(f *form) (err error) {
	if x.identity.AccessKey == "" {
		return nil
	}
	if f.policy, err = policy.Parse(f.fields["policy"]); err != nil {
		return err
	}
	if auth.IsFormV2(f.fields) {
		if f.policy.Expiration.After(x.options.Now().Add(auth.LongestV2)) {
			return s3err.PolicyFailed.New("The policy must expire within a week.")
		}
		delete(f.fields, "awsaccesskeyid") // a policy never lists the key's id or the signature
		delete(f.fields, "signature")
	}
	f.fields["bucket"] = x.calledName
	return f.policy.Check(f.fields, x.options.Now())
}

// copyFieldsToHeaders turns the fields into headers, so that they are read like those of a
// PUT.
func (x formOps) copyFieldsToHeaders(f *form) error {
	h := make(http.Header)
	for name, value := range f.fields {
		if slices.Contains(auth.FormFields(), name) {
			continue
		}
		switch name {
		case "key", "bucket", "tagging":
		case "acl":
			h.Set("X-Amz-Acl", value)
		default:
			if sum, ok := strings.CutPrefix(name, "x-amz-checksum-"); ok {
				if _, known := checksum.Parse(sum); !known && sum != "algorithm" && sum != "type" {
					return s3err.ChecksumNameInvalid.New()
				}
			}
			h.Set(name, value)
		}
	}
	x.r = x.r.Clone(x.r.Context())
	x.r.Header = h
	return nil
}

// store writes the file and answers.
func (x formOps) store(f *form) error {
	if err := x.copyFieldsToHeaders(f); err != nil {
		return err
	}
	if err := x.refuseUnsupported(); err != nil {
		return err
	}
	if err := x.refuseUnsafeHeaders(); err != nil && x.upstream() != nil {
		return err
	}
	attributes, err := x.attributesFromHeaders()
	if err != nil {
		return err
	}
	var tags map[string]string
	if text := f.fields["tagging"]; text != "" {
		if tags, err = parseTagging(strings.NewReader(text)); err != nil {
			return err
		}
	}
	file := &formFile{part: f.file, policy: f.policy}
	p, err := auth.FormFile(file, x.r.Header, x.lookupHeader)
	if err != nil {
		return err
	}
	if x.upstream() == nil {
		storeChecksum(&attributes, p.Declared())
	}
	x.setEncryptionHeader()
	result, err := x.putUnsized(p, &objectstore.PutOptions{Attributes: attributes, Tags: tags, Extensions: x.writeExtensions(p)})
	if err != nil {
		return err
	}
	return x.answerForm(f, result, p.Declared())
}

// formFile is the file of a form. It ends with an error when its length is not
// allowed.
type formFile struct {
	part   io.Reader
	policy *policy.Policy // nil when nobody signed
	size   int64          // the bytes read so far
}

// Read implements io.Reader.
func (f *formFile) Read(b []byte) (int, error) {
	n, err := f.part.Read(b)
	f.size += int64(n)
	if f.policy == nil || !errors.Is(err, io.EOF) && f.size <= f.policy.Most { // until its end, a file can only be too long
		return n, err
	}
	return n, cmp.Or(f.policy.CheckLength(f.size), err)
}

// answerForm answers as the form asks: with a redirect, a document or nothing.
func (x formOps) answerForm(f *form, result *objectstore.PutResult, declared checksum.Declared) error {
	h := x.w.Header()
	location := strings.TrimSuffix(x.objectURL(), "/") + "/" + auth.Escape(x.key, true)
	x.setWriteResultHeaders(result, declared)
	h.Set("Location", location)
	redirect := f.fields["success_action_redirect"]
	if redirect == "" {
		redirect = f.fields["redirect"]
	}
	if target, err := url.Parse(redirect); redirect != "" && err == nil && (target.Scheme == "http" || target.Scheme == "https") {
		q := target.Query()
		q.Set("bucket", x.calledName)
		q.Set("key", x.key)
		q.Set("etag", document.ETag(result.ETag))
		target.RawQuery = q.Encode()
		h.Set("Location", target.String())
		x.writeStatus(http.StatusSeeOther)
		return nil
	}
	switch f.fields["success_action_status"] {
	case "200":
		x.writeEmpty()
	case "201":
		return x.writeDocument(http.StatusCreated, document.PostResponse{
			Location: location, Bucket: x.calledName, Key: x.key, ETag: document.ETag(result.ETag),
		})
	default:
		x.writeStatus(http.StatusNoContent)
	}
	return nil
}
