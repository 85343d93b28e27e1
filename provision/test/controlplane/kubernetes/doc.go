// Package kubernetes runs a control plane on clusters that muster has installed: on simulated hosts,
// and in the pods of real kubelets. It is a module of its own, so that muster does not depend on
// Kubernetes. The directory realhost is a symbolic link, because requiring muster's module would
// change the versions that Kubernetes is built with.
package kubernetes
