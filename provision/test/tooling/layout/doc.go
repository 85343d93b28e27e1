// Package layout tests the repository itself: the imports between its folders, and the links and the length of the manual.
package layout
