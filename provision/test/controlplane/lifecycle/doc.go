// Package lifecycle tests the whole life of a control plane with a real kubeadm, kubelet and
// containerd. It runs the commands of docs/kubernetes.md and docs/adopt.md. make test-kubeadm
// prepares the files that it needs.
//
// TestLife, in the files life*, takes random layouts through routine jobs: make test-life.
package lifecycle
