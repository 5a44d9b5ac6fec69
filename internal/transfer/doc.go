// Package transfer has what imports and exports share. The packages beneath it do the work:
// importer and exporter, on localfs and tarfile.
//
//   - A [Report] says what a transfer did, and a [Problem] what it left out.
//   - [Preserve] selects the metadata that travels.
//   - [Guards] decide what becomes of a deletion that looks like a mistake.
package transfer
