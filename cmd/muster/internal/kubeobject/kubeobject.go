// Package kubeobject reads a few fields of an object that a kube-apiserver has stored, without the
// types of Kubernetes. The field numbers are those of generated.proto in k8s.io/api and
// k8s.io/apimachinery, which Kubernetes never changes.
package kubeobject

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// Object is the metadata of an object. UID is empty if the value cannot be read: it is encrypted,
// or no object of Kubernetes.
type Object struct {
	UID    string
	Owners []Owner
	// Deleting reports a deletionTimestamp. Such a namespace is Terminating.
	Deleting bool
	// EncryptedWith names the provider and the key of an encrypted value, such as aescbc:v1:key1.
	EncryptedWith string
	// Addresses are the cluster IPs and node ports of a Service, such as "node port 30080".
	Addresses []string
	// Volume is the PersistentVolume that a PersistentVolumeClaim is bound to.
	Volume string
}

// Owner is an entry of ownerReferences.
type Owner struct{ Name, UID string }

// Parse reads a value. Built-in resources are usually stored as protobuf, custom ones as JSON.
func Parse(value []byte) Object {
	if rest, ok := bytes.CutPrefix(value, []byte("k8s:enc:")); ok {
		parts := bytes.SplitN(rest, []byte(":"), 4)
		return Object{EncryptedWith: string(bytes.Join(parts[:len(parts)-1], []byte(":")))}
	}
	if rest, ok := bytes.CutPrefix(value, []byte("k8s\x00")); ok {
		return parseProtobuf(rest)
	}
	return parseJSON(value)
}

func parseJSON(value []byte) Object {
	var stored struct {
		APIVersion, Kind string
		Spec             json.RawMessage
		Metadata         struct {
			UID, DeletionTimestamp string
			OwnerReferences        []Owner
		}
	}
	if json.Unmarshal(value, &stored) != nil {
		return Object{}
	}
	o := Object{UID: stored.Metadata.UID, Owners: stored.Metadata.OwnerReferences, Deleting: stored.Metadata.DeletionTimestamp != ""}
	var spec struct {
		ClusterIP, VolumeName string
		ClusterIPs            []string
		HealthCheckNodePort   uint64
		Ports                 []struct{ NodePort uint64 }
	}
	if stored.APIVersion != "v1" || json.Unmarshal(stored.Spec, &spec) != nil {
		return o
	}
	switch stored.Kind {
	case "Service":
		ports := []uint64{spec.HealthCheckNodePort}
		for _, port := range spec.Ports {
			ports = append(ports, port.NodePort)
		}
		o.Addresses = addresses(spec.ClusterIP, spec.ClusterIPs, ports)
	case "PersistentVolumeClaim":
		o.Volume = spec.VolumeName
	}
	return o
}

// parseProtobuf reads a runtime.Unknown, which has the type and the object.
func parseProtobuf(envelope message) Object {
	const (
		typeMeta, raw                           = 1, 2
		apiVersion, kind                        = 1, 2
		metadata, spec                          = 1, 2
		uid, deletionTimestamp, ownerReferences = 5, 9, 13
		ownerName, ownerUID                     = 3, 4
		volumeName                              = 3
	)
	object, of := envelope.field(raw), envelope.field(typeMeta)
	meta := object.field(metadata)
	o := Object{UID: string(meta.field(uid)), Deleting: len(meta.field(deletionTimestamp)) > 0}
	for _, owner := range meta.fields(ownerReferences) {
		o.Owners = append(o.Owners, Owner{Name: string(owner.field(ownerName)), UID: string(owner.field(ownerUID))})
	}
	switch string(of.field(apiVersion)) + " " + string(of.field(kind)) {
	case "v1 Service":
		o.Addresses = serviceAddresses(object.field(spec))
	case "v1 PersistentVolumeClaim":
		o.Volume = string(object.field(spec).field(volumeName))
	}
	return o
}

func serviceAddresses(spec message) []string {
	const ports, clusterIP, healthCheckNodePort, clusterIPs, nodePort = 1, 3, 12, 18, 5
	var ips []string
	for _, ip := range spec.fields(clusterIPs) {
		ips = append(ips, string(ip))
	}
	number := func(encoded message) uint64 { n, _ := protowire.ConsumeVarint(encoded); return n }
	nodePorts := []uint64{number(spec.field(healthCheckNodePort))}
	for _, port := range spec.fields(ports) {
		nodePorts = append(nodePorts, number(port.field(nodePort)))
	}
	return addresses(string(spec.field(clusterIP)), ips, nodePorts)
}

func addresses(ip string, ips []string, nodePorts []uint64) (all []string) {
	if len(ips) == 0 { // stored before Kubernetes 1.20
		ips = []string{ip}
	}
	for _, ip := range ips {
		if strings.ContainsAny(ip, ".:") { // not None
			all = append(all, "cluster IP "+ip)
		}
	}
	for _, port := range nodePorts {
		if port != 0 {
			all = append(all, "node port "+strconv.FormatUint(port, 10))
		}
	}
	return all
}

// message is an encoded protobuf message, or the content of one of its fields.
type message []byte

// fields returns the contents of the fields with a number, up to the first damaged field.
func (m message) fields(number protowire.Number) (all []message) {
	for len(m) > 0 {
		n, kind, length := protowire.ConsumeField(m)
		if length < 0 {
			break
		}
		if n == number {
			_, _, tag := protowire.ConsumeTag(m)
			content := m[tag:length]
			if kind == protowire.BytesType {
				content, _ = protowire.ConsumeBytes(content)
			}
			all = append(all, content)
		}
		m = m[length:]
	}
	return all
}

func (m message) field(number protowire.Number) message {
	if all := m.fields(number); len(all) > 0 {
		return all[len(all)-1]
	}
	return nil
}
