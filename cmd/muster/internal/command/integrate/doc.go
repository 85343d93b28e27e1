// Package integrate has the commands that connect a cluster to other tools: kubeadm, image and monitoring.
package integrate
