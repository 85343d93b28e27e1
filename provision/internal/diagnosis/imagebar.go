package diagnosis

import "muster/templates/shellword"

// AllowlistPolicy is the imagePullCredentialsVerificationPolicy with which a kubelet verifies all images but some.
const AllowlistPolicy = "NeverVerifyAllowlistedImages"

// ImageBar is why a kubelet from 1.35 on does not start the image of a member although the node has it. Such a
// kubelet wants a registry to confirm the image, and no registry has it.
type ImageBar struct {
	// Policy is its imagePullCredentialsVerificationPolicy, if that is the cause.
	Policy string `json:",omitzero"`
	// Records are the files for which it takes the image for a pulled one, after a pull that was interrupted.
	Records []string `json:",omitzero"`
}

// Cause is empty if nothing keeps the kubelet from the image.
func (b ImageBar) Cause() string {
	switch {
	case b.Policy != "":
		return "the kubelet has imagePullCredentialsVerificationPolicy: " + b.Policy + ", and no registry can confirm muster's image"
	case len(b.Records) > 0:
		return "the kubelet has recorded a pull of muster's image, and no registry can confirm that image"
	}
	return ""
}

// Repair returns a finding that has only the fix.
func (b ImageBar) Repair(machine string) Finding {
	if b.Policy != "" {
		restart := Command{Exec, machine + " -- systemctl restart kubelet"}
		return Finding{
			Where: machine, Needs: Inspection, Next: status,
			Remedy: "set imagePullCredentialsVerificationPolicy: " + AllowlistPolicy + " in the kubelet's configuration, " +
				"add muster.local/etcd to its preloadedImagesVerificationAllowlist, and " + restart.run(),
		}
	}
	// The kubelet also has the records in its memory.
	script := "systemctl stop kubelet; " + shellword.Join(append([]string{"rm", "-f"}, b.Records...)...) + "; systemctl start kubelet"
	next := Command{Exec, machine + " -- " + shellword.Quote(script)}
	return Finding{Where: machine, Next: next, Remedy: next.run()}
}
