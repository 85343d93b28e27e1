// Package partialrestore tests partial restores beside a real kube-apiserver and controller manager.
// make test-partial-restore runs it.
package partialrestore
