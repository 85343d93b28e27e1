package collector

import (
	_ "embed"
	"slices"
	"strings"

	"gopkg.in/yaml.v3"

	"muster/provision/internal/diagnosis"
	"muster/provision/internal/etcd/etcdconfig"
	"muster/provision/internal/host/image"
	"muster/templates/shellword"
)

// imageRulesFunctions have image_rules IMAGE. It prints the configuration of the kubelet, and the two files in which
// the kubelet records a pull of the image, if one exists. A pull that a registry has allowed to all pods does not count.
//
//go:embed scripts/imagerules.sh
var imageRulesFunctions string

// imageRulesScript is empty for a member without an image. It needs hostdata.ImageFunctions.
func imageRulesScript(h *Host) string {
	pod, err := etcdconfig.OfManifest(h.Facts.Files[h.unit().Path].Text)
	if !h.unit().IsPod() || err != nil {
		return ""
	}
	return imageRulesFunctions + shellword.Script("image_rules", pod.Image) + "\n"
}

// imageBarOf returns why a kubelet would ask a registry before it starts the image, which no registry has. Later
// documents of its configuration take precedence.
func imageBarOf(configuration string, records []string) diagnosis.ImageBar {
	var settings struct {
		Policy    string          `yaml:"imagePullCredentialsVerificationPolicy"`
		Allowlist []string        `yaml:"preloadedImagesVerificationAllowlist"`
		Gates     map[string]bool `yaml:"featureGates"`
	}
	for document := range strings.SplitSeq(configuration, "\n---\n") {
		if yaml.Unmarshal([]byte(document), &settings) != nil { // the kubelet would not start at all
			return diagnosis.ImageBar{}
		}
	}
	allows := func(pattern string) bool { return pattern == image.Repository || pattern == "muster.local/*" }
	switch on, set := settings.Gates["KubeletEnsureSecretPulledImages"]; {
	case set && !on, settings.Policy == "NeverVerify":
	case settings.Policy == diagnosis.AllowlistPolicy && slices.ContainsFunc(settings.Allowlist, allows):
	case settings.Policy == diagnosis.AllowlistPolicy, settings.Policy == "AlwaysVerify":
		return diagnosis.ImageBar{Policy: settings.Policy}
	default:
		return diagnosis.ImageBar{Records: records}
	}
	return diagnosis.ImageBar{}
}
