// Package tutorials has only tests. They type the README, each guide and each tutorial into a
// shell, from top to bottom, and compare what it prints with the page.
package tutorials
