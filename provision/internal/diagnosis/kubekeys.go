package diagnosis

import (
	"slices"
	"strings"
)

// KubernetesKeys says how the files of a kube-apiserver relate to the saved ones.
type KubernetesKeys struct {
	Machine string
	// Changed are the files that differ from the current version, and Replaced those that no rotation explains.
	Changed, Replaced []string
	// Known reports that some saved version has these files, and First that none is saved.
	Known, First bool
	// Lacks are the encryption keys that stored Secrets need, and that the kube-apiserver does not have.
	Lacks []string `json:",omitzero"`
	// Choice is the remedy for replaced files.
	Choice string
}

// Finding returns false if the files are the current ones.
func (k KubernetesKeys) Finding() (Finding, bool) {
	f := Finding{Where: k.Machine, Code: KubernetesKeysDiffer, Warning: true, Next: apply,
		Remedy: apply.run() + ", which saves them; then copy or commit the certificate directory"}
	switch changed := strings.Join(k.Changed, ", "); {
	case k.First:
		f.What = "the control-plane keys are not saved yet"
	case len(k.Replaced) > 0:
		f.What = "the kube-apiserver trusts none of the saved keys in " + strings.Join(k.Replaced, " and ") + ", so earlier tokens or kubeconfigs do not work"
		f.Next, f.Needs, f.Remedy = status, Choice, k.Choice
	case k.Known:
		f.What = "the kube-apiserver has an earlier version of the saved keys (" + changed + ")"
		f.Needs, f.Remedy = Inspection, "give all control-plane nodes the same files, and "+apply.run()
	default:
		f.What = "the control-plane keys differ from the saved ones (" + changed + ")"
	}
	return f, len(k.Changed) > 0
}

// ExposedKeys are the keys of Kubernetes that are still in use, and that removed recipients have in their clones.
type ExposedKeys struct {
	People, Keys []string
	// Error says why it is unknown which of the keys are still in use.
	Error string
}

// Finding returns false if nobody knows a key that is in use. A CA rotation does not end it.
func (e ExposedKeys) Finding() (Finding, bool) {
	people := strings.Join(e.People, ", ")
	keys := "control-plane keys that are still in use: " + strings.Join(e.Keys, ", ")
	if e.Error != "" {
		keys = "control-plane keys, which may still be in use: " + e.Error
	}
	return Finding{
		Where: Cluster, Code: AccessRemains, Warning: true, Needs: Inspection, Next: apply,
		What:   people + " was removed from pki.recipients, but earlier copies of the certificate directory contain " + keys,
		Remedy: "rotate these keys as the Kubernetes documentation describes, and " + apply.run() + " after each step",
	}, len(e.People) > 0
}

// unencryptedKeys is the finding about saved keys that lack the protection of the CA key.
func unencryptedKeys() Finding {
	return Finding{
		Where: Cluster, Code: KubernetesKeysDiffer, Warning: true, Next: apply,
		What:   "the CA key is encrypted, but the saved control-plane keys are not",
		Remedy: apply.run() + ", which encrypts them (without a terminal, set MUSTER_CA_PASSPHRASE)",
	}
}

func kubernetesKeys(c *cluster) (found Findings) {
	if c.Setup.Exposure.Unencrypted {
		found = append(found, unencryptedKeys())
	}
	for _, k := range keysOfMachines(c) {
		if f, differ := k.Finding(); differ && len(k.Lacks) == 0 {
			found = append(found, f)
		}
	}
	return found
}

// lostEncryptionKey reports Secrets that a kube-apiserver cannot read with its present file.
func lostEncryptionKey(c *cluster, a APIServer) (Finding, bool) {
	all := keysOfMachines(c)
	at := slices.IndexFunc(all, func(k KubernetesKeys) bool { return k.Machine == a.Machine && len(k.Lacks) > 0 })
	if at < 0 {
		return Finding{}, false
	}
	return Finding{
		Where: a.Machine, Code: KubernetesKeysDiffer, Needs: Inspection, Next: status,
		What: "stored Secrets need the encryption key " + strings.Join(all[at].Lacks, ", ") +
			", which the EncryptionConfiguration of the kube-apiserver lacks",
		Remedy: "add that key to the file again, keep the present ones, and restart the kube-apiserver; muster certs export --for control-plane DIR writes the saved keys",
	}, true
}

func keysOfMachines(c *cluster) (all []KubernetesKeys) {
	for _, m := range c.APIServerHosts {
		if keys, ok := m.Keys.Get(); ok {
			all = append(all, keys...)
		}
	}
	return all
}
