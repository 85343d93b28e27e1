// Package released tests that programs written against the released commits still compile and run.
// testdata has one program for each commit.
package released
