package main

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"muster/templates/shellword"
)

var (
	clientURLFlag = regexp.MustCompile(`--advertise-client-urls[= ]"?(https://[^\s",]+)`)
	caFlag        = regexp.MustCompile(`--trusted-ca-file[= ]"?([^\s"]+)`)
)

// memberFlags returns the flags for the member that muster has installed below root, if a command is about to
// call that member without a certificate. It must be said in advance: etcd's client exits by itself after its timeout.
func memberFlags(root string, args []string) string {
	offline := slices.Contains([]string{"", "help", "version", "completion", "options", "__complete", "__completeNoDesc"}, commandIn(args))
	if offline || slices.Contains(args, "--help") || slices.Contains(args, "-h") || mentionsCertificates(args) {
		return ""
	}
	line := strings.Join(args, " ") + " " + os.Getenv("ETCDCTL_ENDPOINTS")
	if os.Getenv("ETCDCTL_CERT")+os.Getenv("ETCDCTL_CACERT")+os.Getenv("ETCDCTL_DISCOVERY_SRV") != "" || strings.Contains(line, "--discovery-srv") {
		return ""
	}
	if !strings.Contains(line, "--endpoints") && os.Getenv("ETCDCTL_ENDPOINTS") == "" {
		line = "127.0.0.1:2379"
	}
	for _, file := range []string{"etc/systemd/system/musterd.service", "etc/kubernetes/manifests/etcd.yaml"} {
		text, _ := os.ReadFile(filepath.Join(root, file)) // at most one exists
		url, ca := clientURLFlag.FindStringSubmatch(string(text)), caFlag.FindStringSubmatch(string(text))
		if url == nil || ca == nil {
			continue
		}
		address := strings.TrimPrefix(url[1], "https://")
		_, port, _ := net.SplitHostPort(address)
		if slices.ContainsFunc([]string{address, "127.0.0.1:" + port, "localhost:" + port}, func(a string) bool { return strings.Contains(line, a) }) {
			client := filepath.Join(filepath.Dir(ca[1]), "healthcheck-client")
			return shellword.Join("--endpoints", url[1], "--cacert", ca[1], "--cert", client+".crt", "--key", client+".key")
		}
	}
	return ""
}
