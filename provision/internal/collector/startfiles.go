package collector

import (
	"cmp"
	_ "embed"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"

	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/baseline"
	"muster/templates/shellword"
)

//go:embed scripts/startfiles.sh
var startFilesFunctions string

// The flags of a kube-apiserver that name files.
var (
	pemFlag      = regexp.MustCompile(`(ca|cert|key)-?file$|^kubelet-(client-key|client-certificate|certificate-authority)$`)
	reloadedFlag = regexp.MustCompile(`^(encryption-provider|authentication|authorization)-config$`)
	readOnceFlag = regexp.MustCompile(`-(config|policy|auth)-file$`)
)

// startFilesScript returns the calls of startfiles.sh for a kube-apiserver.
func (p Component) startFilesScript(earlier baseline.Picture) string {
	script := "root=/proc/" + cmp.Or(p.PID, "none") + "/root\n"
	call := func(words ...string) { script += shellword.Script(words...) + "\n" }
	const precision = 2 // of the start of a process, in seconds
	flags, started := etcdconfig.Of(p.args, nil), strconv.FormatInt(max(0, p.Started.Unix()+precision), 10)
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		switch file := flags[name]; {
		case !path.IsAbs(file):
		case pemFlag.MatchString(name):
			call("needs_pem", file)
		case reloadedFlag.MatchString(name):
			call("needs", file)
		case readOnceFlag.MatchString(name):
			call("read_once", file, started, earlier.SumAt(file, p.Started))
		}
	}
	if cert, key := flags["tls-cert-file"], flags["tls-private-key-file"]; path.IsAbs(cert) && path.IsAbs(key) {
		call("needs_pair", cert, key)
	}
	if p.Unit != "" {
		call("needs_unit", p.Unit)
	}
	return script
}
