// Package inert keeps browsers from running stored content, which anybody may have written,
// as a page of the server's origin.
package inert

import "net/http"

// A sandbox would keep a browser from showing a PDF, whose viewer has another origin anyway.
const (
	policy    = "script-src 'none'; sandbox"
	pdfPolicy = "script-src 'none'"
)

// Protect marks an answer of any type as one whose scripts do not run.
func Protect(header http.Header) {
	values := [...]string{policy, "nosniff"}
	header["Content-Security-Policy"] = values[0:1:1]
	header["X-Content-Type-Options"] = values[1:2:2]
}

// AllowPDF lets a browser show a protected answer if its type, which must be final, is PDF.
func AllowPDF(header http.Header) {
	if types := header["Content-Type"]; len(types) == 1 && types[0] == "application/pdf" {
		header.Set("Content-Security-Policy", pdfPolicy)
	}
}
