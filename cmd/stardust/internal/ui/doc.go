// Package ui is the terminal of the command line: its streams, progress bars, prompts, exit
// codes, and how names, sizes and errors are put into words. It knows no command.
package ui
