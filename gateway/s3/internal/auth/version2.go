package auth

// boto3 presigns with Signature Version 2 by default. That signs only some parameters, and joins
// them without escaping. So a URL is refused if it has any other parameter, or if a part of it could
// be read as two. It cannot be for a bucket, since its holder could drop the prefix of a listing.

import (
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/stardustdb/stardust/internal/gateway/s3err"
)

// LongestV2 is how far ahead a signature of Version 2 may expire. It does not say when it was made.
const LongestV2 = maxPresignedSeconds*time.Second + maxSkew

// IsV2 reports whether a request is presigned with Version 2, and has no other signature.
func IsV2(r *http.Request, q Query) bool {
	return q.Has("AWSAccessKeyId") && q.Has("Signature") && !q.Has("X-Amz-Signature") && r.Header.Get("Authorization") == ""
}

// IsFormV2 is IsV2 for the fields of a form.
func IsFormV2(fields map[string]string) bool {
	return fields["awsaccesskeyid"] != "" && fields["signature"] != "" && fields["x-amz-signature"] == ""
}

// VerifyV2 is [Verifier.Verify] for such a request. It moves the headers that the query has into
// r, and returns the parameters of the operation.
func (v *Verifier) VerifyV2(r *http.Request, q Query, bucket, key string) (Identity, Query, error) {
	if bucket != "" && key == "" {
		return Identity{}, nil, s3err.AuthMechanismUnsupported.New(signAlgorithm)
	}
	signed, err := signedParametersV2(q, r.Header)
	if err != nil {
		return Identity{}, nil, err
	}
	expires, err := strconv.ParseInt(q.Get("Expires"), 10, 64)
	switch {
	case err != nil, expires < v.options.Now().Unix():
		return Identity{}, nil, s3err.RequestExpired.New()
	case expires > v.options.Now().Add(LongestV2).Unix():
		return Identity{}, nil, s3err.ExpiresTooLong.New(maxPresignedSeconds)
	case r.Header.Get("X-Amz-Security-Token") != "":
		return Identity{}, nil, s3err.InvalidToken.New()
	}
	lines := []string{r.Method, r.Header.Get("Content-Md5"), strings.Join(r.Header["Content-Type"], ","), q.Get("Expires")}
	byLowerCase := func(a, b string) int { return strings.Compare(strings.ToLower(a), strings.ToLower(b)) }
	for _, name := range slices.SortedFunc(maps.Keys(r.Header), byLowerCase) {
		if strings.HasPrefix(name, "X-Amz-") {
			r.Header.Set(name, strings.Join(r.Header[name], ",")) // so that the header is read as it was signed
			lines = append(lines, strings.ToLower(name)+":"+r.Header.Get(name))
		}
	}
	lines = append(lines, canonicalResourceV2(bucket, key, signed))
	id, err := v.checkV2(q.Get("AWSAccessKeyId"), strings.Join(lines, "\n"), q.Get("Signature"))
	return id, signed, err
}

// signedParametersV2 returns the query parameters that Signature Version 2 signs, in order, and adds those
// that stand for a header to h.
func signedParametersV2(q Query, h http.Header) (signed Query, _ error) {
	for _, p := range q {
		name := http.CanonicalHeaderKey(p.Key)
		isHeader := strings.HasPrefix(name, "X-Amz-") || name == "Content-Type" || name == "Content-Md5"
		hidesAnother := slices.ContainsFunc(strings.Split(p.Value, "&")[1:], func(rest string) bool {
			other, _, _ := strings.Cut(rest, "=")
			return isSignedV2(other)
		})
		switch {
		case p.Key == "AWSAccessKeyId", p.Key == "Signature", p.Key == "Expires":
		case isHeader && h[name] != nil: // the signature is checked with the header
		case isHeader && httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(p.Value):
			h.Set(name, strings.TrimSpace(p.Value))
		case isSignedV2(p.Key) && !hidesAnother:
			signed = append(signed, p)
		default:
			return nil, s3err.SignatureDoesNotMatch.New().With("ParameterNotSigned", p.Key)
		}
	}
	slices.SortStableFunc(signed, func(a, b Param) int { return strings.Compare(a.Key, b.Key) })
	return signed, nil
}

// isSignedV2 reports whether Version 2 signs a parameter of a request for an object.
func isSignedV2(name string) bool {
	switch name {
	case "acl", "partNumber", "restore", "select", "select-type", "tagging", "torrent", "uploadId", "uploads", "versionId":
		return true
	}
	return strings.HasPrefix(name, "response-") && !strings.ContainsAny(name, "=&")
}

// canonicalResourceV2 returns the last line of the text that Signature Version 2 signs. boto3 leaves the
// endpoint's own path out of it.
func canonicalResourceV2(bucket, key string, signed Query) string {
	resource := []byte("/")
	if bucket != "" {
		resource = appendEscaped(resource, bucket+"/"+key, true)
	}
	separator := "?"
	for _, p := range signed {
		resource = append(resource, separator+p.Key...)
		if p.Value != "" {
			resource = append(resource, "="+p.Value...)
		}
		separator = "&"
	}
	return string(resource)
}

func (v *Verifier) checkV2(accessKey, text, signature string) (Identity, error) {
	secret := v.options.Secrets()[accessKey]
	if secret == "" {
		return Identity{}, s3err.UnknownAccessKey.New().With("AWSAccessKeyId", accessKey)
	}
	mac := hmac.New(sha1.New, []byte(secret))
	mac.Write([]byte(text))
	if !equalSignatures(base64.StdEncoding.EncodeToString(mac.Sum(nil)), signature) {
		return Identity{}, s3err.SignatureDoesNotMatch.New().With("AWSAccessKeyId", accessKey).With("StringToSign", text)
	}
	return Identity{AccessKey: accessKey, secret: secret}, nil
}
