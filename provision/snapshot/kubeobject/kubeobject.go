// Package kubeobject reads a few fields of an object that a kube-apiserver has stored, without the
// types of Kubernetes. The field numbers are those of generated.proto in k8s.io/api and
// k8s.io/apimachinery, which Kubernetes never changes.
package kubeobject

import (
	"bytes"
	"encoding/json"
	"slices"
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
	// Claim is the one that a PersistentVolume is bound to. Retained reports the reclaim policy Retain.
	Claim    Reference
	Retained bool
	// Account is the ServiceAccount of a Secret with a token.
	Account Reference
	// DeletesClaims reports that a StatefulSet deletes the claims of Pods beyond its Replicas.
	Replicas      uint64
	DeletesClaims bool
	// Rollout is the number of a ReplicaSet or ControllerRevision among those of its owner. The current one has the highest.
	Rollout uint64
	// Selects reports a Service with a selector.
	Selects bool
	// Unfinished reports a Job, or a Pod that runs to an end, which has neither succeeded nor failed.
	Unfinished bool
	// APIVersion is set for JSON and CBOR. Versions are those that a CustomResourceDefinition has.
	APIVersion string
	Versions   []string
}

// Owner is an entry of ownerReferences.
type Owner struct{ Name, UID string }

// Reference names another object. Any UID will do if UID is empty.
type Reference struct{ Namespace, Name, UID string }

// The beginnings of stored values.
const (
	encryptedMagic = "k8s:enc:"
	protobufMagic  = "k8s\x00"
	cborMagic      = "\xd9\xd9\xf7"
)

// rawField has the object in a runtime.Unknown.
const rawField = 2

// The beginnings of Addresses.
const clusterIPText, nodePortText = "cluster IP ", "node port "

// HasMagic reports whether a value begins in a way that only Kubernetes uses.
func HasMagic(value []byte) bool {
	begins := func(magic string) bool { return bytes.HasPrefix(value, []byte(magic)) }
	return begins(encryptedMagic) || begins(protobufMagic) || begins(compressedMagic)
}

// Parse reads a value. Built-in resources are usually stored as protobuf, custom ones as JSON or CBOR.
func Parse(value []byte) Object {
	value = uncompressed(value)
	if rest, ok := bytes.CutPrefix(value, []byte(encryptedMagic)); ok {
		return Object{EncryptedWith: encryptionKey(rest)}
	}
	if rest, ok := bytes.CutPrefix(value, []byte(protobufMagic)); ok {
		return parseProtobuf(rest)
	}
	if rest, ok := bytes.CutPrefix(value, []byte(cborMagic)); ok {
		return parseDocument(rest, unmarshalCBOR)
	}
	return parseDocument(value, json.Unmarshal)
}

// encryptionKey adds the ID of the key for KMS v2, whose provider keeps its name in a rotation.
func encryptionKey(value []byte) string {
	const keyID = 2
	parts := bytes.SplitN(value, []byte(":"), 4)
	name := string(bytes.Join(parts[:len(parts)-1], []byte(":")))
	if strings.HasPrefix(name, "kms:v2:") {
		if id := message(parts[3]).field(keyID); len(id) > 0 {
			name += ":" + string(id)
		}
	}
	return name
}

func account(secretType string, annotations map[string]string) Reference {
	if secretType != "kubernetes.io/service-account-token" {
		return Reference{}
	}
	return Reference{Name: annotations["kubernetes.io/service-account.name"], UID: annotations["kubernetes.io/service-account.uid"]}
}

type condition struct{ Type, Status string }

func (c condition) endsJob() bool {
	return c.Status == "True" && (c.Type == "Complete" || c.Type == "Failed")
}

func podUnfinished(restartPolicy, phase string) bool {
	return (restartPolicy == "Never" || restartPolicy == "OnFailure") && phase != "Succeeded" && phase != "Failed"
}

// parseProtobuf reads a runtime.Unknown, which has the type and the object.
func parseProtobuf(envelope message) Object {
	const (
		typeMeta                                = 1
		apiVersion, kind                        = 1, 2
		metadata, spec                          = 1, 2
		uid, deletionTimestamp, ownerReferences = 5, 9, 13
		ownerName, ownerUID                     = 3, 4
		volumeName                              = 3
	)
	object, of := envelope.field(rawField), envelope.field(typeMeta)
	meta := object.field(metadata)
	o := Object{UID: string(meta.field(uid)), Deleting: len(meta.field(deletionTimestamp)) > 0}
	for _, owner := range meta.fields(ownerReferences) {
		o.Owners = append(o.Owners, Owner{Name: string(owner.field(ownerName)), UID: string(owner.field(ownerUID))})
	}
	switch string(of.field(apiVersion)) + " " + string(of.field(kind)) {
	case "v1 Service":
		const selector = 2
		o.Addresses, o.Selects = serviceAddresses(object.field(spec)), len(object.field(spec).fields(selector)) > 0
	case "batch/v1 Job":
		const conditions, conditionType, holds = 1, 1, 2
		o.Unfinished = !slices.ContainsFunc(object.field(statusField).fields(conditions), func(c message) bool {
			return condition{string(c.field(conditionType)), string(c.field(holds))}.endsJob()
		})
	case "v1 Pod":
		const restartPolicy, phase = 3, 1
		o.Unfinished = podUnfinished(string(object.field(spec).field(restartPolicy)), string(object.field(statusField).field(phase)))
	case "v1 PersistentVolumeClaim":
		o.Volume = string(object.field(spec).field(volumeName))
	case "v1 PersistentVolume":
		const claimRef, reclaimPolicy, namespace, name, uid = 4, 5, 2, 3, 4
		claim := object.field(spec).field(claimRef)
		o.Claim = Reference{string(claim.field(namespace)), string(claim.field(name)), string(claim.field(uid))}
		o.Retained = string(object.field(spec).field(reclaimPolicy)) == "Retain"
	case "v1 Secret":
		const secretType = 3
		o.Account = account(string(object.field(secretType)), annotationsOf(meta))
	case "apps/v1 ReplicaSet":
		o.Rollout = rolloutOf(annotationsOf(meta))
	case "apps/v1 ControllerRevision":
		const revision = 3
		o.Rollout, _ = protowire.ConsumeVarint(object.field(revision))
	case "apps/v1 StatefulSet":
		const replicas, retentionPolicy, whenScaled = 1, 10, 2
		o.Replicas, _ = protowire.ConsumeVarint(object.field(spec).field(replicas))
		o.DeletesClaims = string(object.field(spec).field(retentionPolicy).field(whenScaled)) == "Delete"
	}
	return o
}

func annotationsOf(meta message) map[string]string {
	const annotations, key, value = 12, 1, 2
	all := map[string]string{}
	for _, entry := range meta.fields(annotations) {
		all[string(entry.field(key))] = string(entry.field(value))
	}
	return all
}

func rolloutOf(annotations map[string]string) uint64 {
	number, _ := strconv.ParseUint(annotations["deployment.kubernetes.io/revision"], 10, 64) // 0 without a Deployment
	return number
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
			all = append(all, clusterIPText+ip)
		}
	}
	for _, port := range nodePorts {
		if port != 0 {
			all = append(all, nodePortText+strconv.FormatUint(port, 10))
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

// with returns a copy of the message in which the fields with a number are replaced.
func (m message) with(number protowire.Number, contents ...message) (changed message) {
	for len(m) > 0 {
		n, _, length := protowire.ConsumeField(m)
		if length < 0 {
			break
		}
		if n != number {
			changed = append(changed, m[:length]...)
		}
		m = m[length:]
	}
	for _, content := range contents {
		changed = protowire.AppendBytes(protowire.AppendTag(changed, number, protowire.BytesType), content)
	}
	return append(changed, m...)
}
