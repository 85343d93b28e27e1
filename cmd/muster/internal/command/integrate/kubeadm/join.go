package kubeadm

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v2"

	"muster/cmd/muster/internal/usage"
)

// joining is the part of a JoinConfiguration that is known when the script is printed. The script adds the token and the key.
type joining struct {
	// HasVersion is false if the configuration gets the apiVersion of the cluster.
	HasVersion bool
	// Text continues the mapping controlPlane, and then has the other fields.
	Text string
	// SkippedPhases are for the last call of kubeadm, whose flag replaces the field skipPhases.
	SkippedPhases string
	// NodeName is empty if the node has the name of its machine.
	NodeName string
	// Guessed reports that the advertiseAddress in Text is that of the member, and not the choice of the user.
	Guessed bool
}

// Join returns the script that adds a node. file has its JoinConfiguration, and may be empty.
func (p ControlPlane) Join(name, file string) (string, error) {
	if err := p.choose(name, "muster kubeadm init prints the commands for the first node"); err != nil {
		return "", err
	}
	config, err := readDocument(file, "JoinConfiguration")
	if err == nil {
		p.values.Patches = patchesIn(config)
		p.values.Joining, err = joiningOf(config, p.values.Node.Address, p.values.Stacked)
	}
	if err != nil {
		return "", usage.Error(fmt.Errorf("read kubeadm's configuration %s: %w", file, err),
			"pass a file with a JoinConfiguration; it needs no discovery and no certificateKey")
	}
	return p.render("join")
}

// readDocument returns an empty document if there is no file.
func readDocument(file, kind string) (mapping, error) {
	if file == "" {
		return mapping{}, nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	byKind, err := documents(text)
	if err == nil && byKind[kind] == nil {
		err = errors.New("it has no " + kind)
	}
	return byKind[kind], err
}

var phaseShape, nodeNameShape = regexp.MustCompile(`^[a-z/-]+$`), regexp.MustCompile(`^[a-z0-9.-]*$`)

// joiningOf adds the address of the node unless the configuration has one.
func joiningOf(config mapping, address string, stacked bool) (joining, error) {
	j := joining{HasVersion: config["apiVersion"] != nil}
	if registration, ok := config["nodeRegistration"].(mapping); ok && registration["name"] != nil {
		if j.NodeName = fmt.Sprint(registration["name"]); !nodeNameShape.MatchString(j.NodeName) {
			return j, fmt.Errorf("%q under nodeRegistration is not the name of a node", j.NodeName)
		}
	}
	plane := child(config, "controlPlane")
	delete(plane, "certificateKey")
	if endpoint := child(plane, "localAPIEndpoint"); address != "" && endpoint["advertiseAddress"] == nil {
		endpoint["advertiseAddress"], j.Guessed = address, true
	}
	delete(config, "controlPlane")
	delete(config, "discovery")
	config["kind"] = "JoinConfiguration"
	// The script has run these phases already. A second download would write the CA of etcd in the second in which the
	// kube-apiserver starts, and status could not tell that this process has the present file.
	j.SkippedPhases = "control-plane-prepare/download-certs"
	if stacked {
		j.SkippedPhases = "preflight,kubelet-start," + j.SkippedPhases
	}
	theirs, _ := config["skipPhases"].([]any)
	for _, phase := range theirs {
		if !phaseShape.MatchString(fmt.Sprint(phase)) {
			return j, fmt.Errorf("%q under skipPhases is not the name of a phase", phase)
		}
		j.SkippedPhases += fmt.Sprint(",", phase)
	}
	nested, err := yaml.Marshal(mapping{"controlPlane": plane})
	if err != nil {
		return j, err
	}
	others, err := yaml.Marshal(config)
	j.Text = strings.TrimPrefix(string(nested), "controlPlane:\n") + string(others)
	return j, err
}
