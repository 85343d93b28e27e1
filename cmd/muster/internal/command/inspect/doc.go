// Package inspect has the commands that look at a cluster and its hosts: status, doctor, logs, top, ctl and exec.
package inspect
