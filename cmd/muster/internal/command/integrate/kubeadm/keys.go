package kubeadm

import (
	"cmp"
	"path"
	"strings"

	"muster/provision"
	"muster/templates/shellword"
)

const encryptionFlag = "encryption-provider-config"

// placeKeys returns where the node needs the saved files, as words of a shell: the directory of the
// certificates, and the EncryptionConfiguration if there is one. It adds the flag for that file to a
// ClusterConfiguration without it, whose kube-apiserver could read no Secret.
func placeKeys(config mapping, encrypted bool) string {
	dir, _ := config["certificatesDir"].(string)
	dir = cmp.Or(dir, "/etc/kubernetes/pki")
	if !encrypted {
		return shellword.Quote(dir)
	}
	server, file := child(config, "apiServer"), path.Join(dir, provision.EncryptionFile) // the pod has that directory
	if given := extraArg(server, encryptionFlag); given != "" {
		file = onHost(server, given)
	} else if strings.HasSuffix(text(config["apiVersion"]), "/v1beta3") {
		child(server, "extraArgs")[encryptionFlag] = file
	} else {
		args, _ := server["extraArgs"].([]any)
		server["extraArgs"] = append(args, mapping{"name": encryptionFlag, "value": file})
	}
	return shellword.Join(dir, file)
}

func text(value any) string {
	s, _ := value.(string)
	return s
}

func extraArg(component mapping, name string) (value string) {
	switch args := component["extraArgs"].(type) {
	case mapping: // v1beta3
		value = text(args[name])
	case []any:
		for _, arg := range args {
			if fields, _ := arg.(mapping); fields["name"] == name {
				value = text(fields["value"])
			}
		}
	}
	return value
}

// onHost translates a path in the pod of a component by its innermost volume.
func onHost(component mapping, file string) string {
	found, depth := file, 0
	volumes, _ := component["extraVolumes"].([]any)
	for _, volume := range volumes {
		fields, _ := volume.(mapping)
		mount := path.Clean(text(fields["mountPath"]))
		if rest, ok := strings.CutPrefix(file+"/", mount+"/"); ok && len(mount) > depth {
			found, depth = path.Join(text(fields["hostPath"]), rest), len(mount)
		}
	}
	return found
}
