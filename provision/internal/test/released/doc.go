// Package released tests that a program of another module compiles and runs as the manual says.
package released
