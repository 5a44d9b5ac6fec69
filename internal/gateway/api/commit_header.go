package api

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
)

// commitHeader is in the answer to each request that may write.
const commitHeader = "Stardust-Commit"

// withCommitHeader returns a writer and a request whose answer has commitHeader, if the request may write.
func withCommitHeader(w http.ResponseWriter, r *http.Request) (http.ResponseWriter, *http.Request) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return w, r
	}
	ctx, commits := stardust.TrackCommits(r.Context())
	return &commitHeaderWriter{ResponseWriter: w, commits: commits}, r.WithContext(ctx)
}

// commitHeaderWriter adds commitHeader when the answer begins.
type commitHeaderWriter struct {
	http.ResponseWriter

	commits  stardust.CommitTracker
	hasBegun bool
}

func (w *commitHeaderWriter) WriteHeader(status int) {
	w.hasBegun = status >= http.StatusOK
	w.Header().Set(commitHeader, strconv.FormatInt(w.commits.Last(), 10))
	w.ResponseWriter.WriteHeader(status)
}

func (w *commitHeaderWriter) Write(p []byte) (int, error) {
	if !w.hasBegun {
		w.WriteHeader(http.StatusOK)
	}
	return w.ResponseWriter.Write(p)
}

// Unwrap is for [http.ResponseController].
func (w *commitHeaderWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// describeCommitHeader adds commitHeader to an operation's successful answers in the OpenAPI document.
func describeCommitHeader(_ *huma.OpenAPI, op *huma.Operation) {
	if op.Method == http.MethodGet || op.Method == http.MethodHead {
		return
	}
	for status, response := range op.Responses {
		if !strings.HasPrefix(status, "2") {
			continue
		}
		if response.Headers == nil {
			response.Headers = make(map[string]*huma.Header)
		}
		response.Headers[commitHeader] = &huma.Header{
			Description: "The revision that the request made, or the last of its run; 0 if it made none.",
			Schema:      &huma.Schema{Type: "string"},
		}
	}
}
