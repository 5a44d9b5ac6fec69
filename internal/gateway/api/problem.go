package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/gateway/public"
)

const typeProblem = "application/problem+json"

// Problem is an error document. Its status is the database's status name; the HTTP status
// is in the response's status line.
type Problem struct {
	Status  string          `json:"status" example:"not_found" doc:"The status of docs/reference/objects.md."`
	Code    string          `json:"code,omitempty" example:"name_taken" doc:"What the status means here, where it has several meanings."`
	Message string          `json:"message" doc:"What happened, to which thing, and what to do."`
	Type    string          `json:"type" example:"about:blank" doc:"As in RFC 9457."`
	Title   string          `json:"title" doc:"As in RFC 9457: the text of the HTTP status."`
	Detail  string          `json:"detail" doc:"As in RFC 9457: the message."`
	Report  *ConflictReport `json:"report,omitempty" doc:"The conflicts of an undo that asked for a report."`

	Meanwhile *Meanwhile `json:"meanwhile,omitempty" doc:"What has changed, with the code changed_meanwhile."`

	http  int
	cause error // the error from which Message is built, once the client's rights are known
}

// Error implements error.
func (p *Problem) Error() string {
	if p.cause != nil {
		return p.cause.Error()
	}
	return p.Message
}

// GetStatus returns the HTTP status.
func (p *Problem) GetStatus() int { return p.http }

// ContentType returns the content type of problem documents.
func (p *Problem) ContentType(string) string { return typeProblem }

func newProblem(status stardust.Status, code, message string, httpStatus int) *Problem {
	return &Problem{
		Status: status.String(), Code: code, Message: message,
		Type: "about:blank", Title: http.StatusText(httpStatus), Detail: message, http: httpStatus,
	}
}

func tooLargeError(limit int64) *Problem {
	return newProblem(stardust.StatusInvalidArgument, codeTooLarge, "the body is larger than the "+strconv.FormatInt(limit, 10)+" bytes allowed", http.StatusRequestEntityTooLarge)
}

func badRequest(message string) *Problem {
	return newProblem(stardust.StatusInvalidArgument, "", message, http.StatusBadRequest)
}

// problemOf returns the document of an error.
func problemOf(err error) *Problem {
	if p, ok := errors.AsType[*Problem](err); ok {
		return p
	}
	if isBusy(err) {
		return newProblem(stardust.StatusUnavailable, codeBusy, err.Error(), http.StatusServiceUnavailable)
	}
	p := newProblem(stardust.StatusIO, "", "", http.StatusInternalServerError)
	if e, ok := errors.AsType[*stardust.Error](err); ok {
		p = newProblem(e.Status, e.Code, "", httpStatus(e))
	}
	if public.IsOverload(err) {
		p = newProblem(stardust.StatusUnavailable, codeBusy, "", http.StatusServiceUnavailable)
	}
	p.cause = err
	return p
}

// loggerKey holds the handler's logger in a request's context.
type loggerKey struct{}

// forClient returns the problem with a message that this request's client may see, and logs what the message withholds.
func (p *Problem) forClient(ctx context.Context) *Problem {
	if p.cause == nil {
		return p
	}
	told := *p
	message, withheld := public.Message(grant.From(ctx), p.cause)
	told.Message, told.Detail, told.cause = message, message, nil
	if log, ok := ctx.Value(loggerKey{}).(*slog.Logger); ok && withheld {
		log.ErrorContext(ctx, "request failed", "error", p.cause)
	}
	return &told
}

// isBusy reports whether a request was refused because too many large documents are in memory.
func isBusy(err error) bool {
	return errors.Is(err, errBusy)
}

// httpStatus returns the HTTP status of an error.
func httpStatus(e *stardust.Error) int {
	switch e.Status {
	case stardust.StatusInvalidArgument:
		return http.StatusBadRequest
	case stardust.StatusNotFound:
		return http.StatusNotFound
	case stardust.StatusConflict:
		return http.StatusConflict
	case stardust.StatusUnavailable:
		if e.Code == stardust.CodeReadOnly {
			return http.StatusForbidden
		}
		return http.StatusServiceUnavailable
	case stardust.StatusClosed, stardust.StatusOutOfMemory, stardust.StatusCanceled:
		return http.StatusServiceUnavailable
	case stardust.StatusIO:
		if e.Code == stardust.CodeNoSpace {
			return http.StatusInsufficientStorage
		}
	}
	return http.StatusInternalServerError
}

// problemTransformer gives the errors that huma answers with their final form.
func problemTransformer(ctx huma.Context, _ string, v any) (any, error) {
	if p, ok := v.(*Problem); ok {
		return p.forClient(ctx.Context()), nil
	}
	model, ok := v.(*huma.ErrorModel)
	if !ok {
		return v, nil
	}
	var message strings.Builder
	message.WriteString(model.Detail)
	for _, detail := range model.Errors[:min(len(model.Errors), 5)] {
		fmt.Fprintf(&message, "; %.200s", detail.Error()) // truncated, since the detail quotes the request
	}
	code := ""
	if model.Status == http.StatusRequestEntityTooLarge {
		code = codeTooLarge
	}
	return newProblem(stardust.StatusInvalidArgument, code, message.String(), model.Status), nil
}

// writeProblem answers with an error. Nothing may have been sent yet.
func writeProblem(w http.ResponseWriter, r *http.Request, err error) {
	p := problemOf(err).forClient(r.Context())
	header := w.Header()
	for _, name := range []string{"ETag", "Content-Disposition", "Cache-Control", "Last-Modified", "Content-Length", "Content-Encoding", "Link"} {
		header.Del(name)
	}
	header.Set("Content-Type", p.ContentType(""))
	w.WriteHeader(p.http)
	if r.Method != http.MethodHead {
		_ = json.NewEncoder(w).Encode(p) // fails only if the client is gone
	}
}
