package s3

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/gateway/internal/inert"
	"github.com/stardustdb/stardust/gateway/s3/internal/rename"
	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
)

// maxAnswer bounds a document of an Upstream, in bytes: a page has 1000 keys of 1024 bytes, which
// escaping may make six times as long.
const maxAnswer = 32 << 20

// relayHeader gives the client those headers of an answer that are not about its way here.
func (w *response) relayHeader(from map[string][]string) {
	header := w.w.Header()
	for name, values := range from {
		switch {
		case name == "Etag":
			header["ETag"] = values
		case strings.HasPrefix(name, "X-Amz-Meta-"):
			header[strings.ToLower(name)] = values // as S3 spells them, which some clients keep
		case name == "X-Amz-Request-Id", name == "X-Amz-Id-2", name == "X-Amz-Bucket-Region":
		case strings.HasPrefix(name, "X-Amz-"), describesObject(name),
			name == "Accept-Ranges", name == "Content-Range", name == "Last-Modified", name == "Retry-After":
			header[name] = values
		}
	}
}

// relay gives the client an answer as it arrives.
func (x forwards) relay(response *objectstore.S3Response) error {
	x.relayHeader(response.Header)
	inert.AllowPDF(x.w.Header())
	if length := response.Header["Content-Length"]; length != nil {
		x.w.Header()["Content-Length"] = length
	}
	x.writeStatus(response.Status)
	buffer := x.buffers.Get().(*[]byte)
	defer x.buffers.Put(buffer)
	_, err := io.CopyBuffer(bodyWriter{&x.response}, response.Body, *buffer)
	return err
}

// receive reads the document of an answer. During a long copy or completion S3 sends white space
// before it, which keeps the connection alive. That is passed on at once, with the header.
func (x forwards) receive(response *objectstore.S3Response) ([]byte, error) {
	var answer bytes.Buffer
	var piece [512]byte
	for x.r.Method != http.MethodGet && response.Header["Content-Length"] == nil {
		n, err := response.Body.Read(piece[:])
		answer.Write(piece[:n])
		if err != nil || !rename.IsProlog(answer.Bytes()) {
			break // an error lasts
		}
		if x.status == 0 {
			x.relayHeader(response.Header)
			x.writeStatus(response.Status)
		}
		// A client that has gone shows in the context.
		_ = x.write(answer.Bytes())
		_ = http.NewResponseController(x.w).Flush()
		answer.Reset()
	}
	if _, err := answer.ReadFrom(io.LimitReader(response.Body, maxAnswer+1)); err != nil {
		return nil, s3err.InternalError.Wrap(fmt.Errorf("reading the bucket's answer: %w", err))
	}
	if answer.Len() > maxAnswer {
		return nil, fmt.Errorf("the bucket's answer is longer than %d bytes", maxAnswer)
	}
	return answer.Bytes(), nil
}

// relayDocument gives the client an answer whose document was received.
func (x forwards) relayDocument(response *objectstore.S3Response, answer []byte) error {
	if x.status == 0 {
		x.relayHeader(response.Header)
		if response.Status != http.StatusNoContent {
			x.w.Header().Set("Content-Length", strconv.Itoa(len(answer)))
		}
		x.writeStatus(response.Status)
	}
	if len(answer) > 0 {
		_ = x.write(answer) // a client that went away is no error of ours
	}
	return nil
}

// renamed returns a document of the Upstream with the names that clients know.
func (x forwards) renamed(answer []byte) rename.Result {
	_, prefix := x.upstream().S3Location()
	return rename.Document(answer, rename.Names{Bucket: x.calledName, Prefix: prefix, Location: x.location()})
}

// relayedFailure returns the Upstream's own refusal if that is what err says, and else nil.
func (x *exchange) relayedFailure(err error) *Failure {
	refusal, ok := errors.AsType[*objectstore.S3Error](err)
	if !ok || x.upstream() == nil || errors.Is(err, retry.ErrAmbiguous) || x.status != 0 || isTransferFailure(refusal) {
		return nil
	}
	for _, name := range [...]string{"Allow", "Retry-After", "X-Amz-Delete-Marker", "X-Amz-Version-Id"} {
		if values := refusal.Header[name]; values != nil {
			x.w.Header()[name] = values
		}
	}
	switch {
	case refusal.Code != "":
		return s3err.Relayed(refusal.Status, refusal.Code, refusal.Message, err)
	case x.head:
		return s3err.Relayed(refusal.Status, asFailure(err).Code(), "", err)
	}
	return nil
}

// isTransferFailure reports whether a refusal says that a request was late, cut or damaged between this
// endpoint and the Upstream. The client has no part in that.
func isTransferFailure(refusal *objectstore.S3Error) bool {
	switch refusal.Code {
	case s3err.IncompleteBody.Code(), s3err.RequestTimeout.Code(), s3err.ContentSHA256Mismatch.Code():
		return true
	}
	return refusal.Status == http.StatusRequestTimeout
}
