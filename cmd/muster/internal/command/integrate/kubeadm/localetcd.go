package kubeadm

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"muster/provision/hint"
	"muster/provision/inventory"
)

// checkLocalEtcd refuses settings under etcd.local that would be lost. Defaults are not lost, nor what the inventory has too.
func checkLocalEtcd(local mapping, c *inventory.Cluster) error {
	var moves []string
	for key, value := range local {
		switch key {
		case "dataDir":
			if dir := path.Clean(fmt.Sprint(value)); !isEmpty(value) && dir != inventory.StackedDataDir && dir != c.Hosts[0].Server.DataDir {
				moves = append(moves, "dataDir becomes server.dataDir")
			}
		case "serverCertSANs", "peerCertSANs":
			names, _ := value.([]any)
			if slices.ContainsFunc(names, func(name any) bool { return !isInCertificates(fmt.Sprint(name), c) }) {
				moves = append(moves, fmt.Sprint(key, " becomes pki.extraSANs"))
			}
		case "extraArgs":
			moves = append(moves, movedFlags(value, c)...)
		case "imageRepository": // the members need no registry
		default:
			places := map[any]string{"extraEnvs": "has no key, but a variable ETCD_NAME becomes a flag under server.flags", "imageTag": "is not needed, because the server is musterd or server.binary"}
			if !isEmpty(value) {
				moves = append(moves, fmt.Sprint(key, " ", cmp.Or(places[key], "has no key in the inventory")))
			}
		}
	}
	if len(moves) == 0 {
		return nil
	}
	slices.Sort(moves)
	return hint.Add(errors.New("the settings under etcd.local would have no effect"), "move them to the inventory, and delete etcd.local: "+strings.Join(moves, "; "))
}

func isEmpty(value any) bool {
	list, isList := value.([]any)
	return value == nil || value == "" || (isList && len(list) == 0)
}

func isInCertificates(name string, c *inventory.Cluster) bool {
	ofHost := slices.ContainsFunc(c.Hosts, func(h inventory.Host) bool {
		return name == h.Name || name == h.InternalAddress || name == h.ClientHost()
	})
	return ofHost || name == "localhost" || name == "127.0.0.1" || slices.Contains(c.PKI.ExtraSANs, name)
}

// movedFlags takes the mapping of v1beta3, or the list of v1beta4.
func movedFlags(args any, c *inventory.Cluster) (moves []string) {
	add := func(key, value any) {
		name := fmt.Sprint(key)
		switch field := inventory.FieldOfFlag(name); {
		case field != "":
			moves = append(moves, fmt.Sprintf("--%s is set by %s", name, field))
		case c.Hosts[0].Server.Flags[name] != fmt.Sprint(value):
			moves = append(moves, fmt.Sprintf("--%s becomes server.flags.%[1]s", name))
		}
	}
	switch args := args.(type) {
	case mapping:
		for name, value := range args {
			add(name, value)
		}
	case []any:
		for _, arg := range args {
			fields, _ := arg.(mapping)
			add(fields["name"], fields["value"])
		}
	}
	return moves
}

// dropPlaceholders removes the values of kubeadm config print init-defaults that are only examples.
func dropPlaceholders(init mapping) {
	tokens, _ := init["bootstrapTokens"].([]any)
	for _, token := range tokens {
		if fields, _ := token.(mapping); fields["token"] == "abcdef.0123456789abcdef" {
			delete(fields, "token") // the example token is public; kubeadm creates a random one instead
		}
	}
	endpoint, _ := init["localAPIEndpoint"].(mapping)
	if endpoint["advertiseAddress"] != "1.2.3.4" {
		return
	}
	delete(endpoint, "advertiseAddress")
	if registration, _ := init["nodeRegistration"].(mapping); registration["name"] == "node" {
		delete(registration, "name")
	}
}
