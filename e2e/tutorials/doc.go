// Package tutorials has only tests. They type the README and each page of docs/tutorials into a
// shell, from top to bottom, and compare what it prints with the page.
package tutorials
