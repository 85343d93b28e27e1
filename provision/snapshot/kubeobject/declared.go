package kubeobject

import (
	"bytes"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/fxamacker/cbor/v2"
	"google.golang.org/protobuf/encoding/protowire"
)

// The fields of an object and of its metadata that Kubernetes maintains.
const (
	metadataField, statusField                      = 1, 3
	generationField, annotationsField, managedField = 7, 12, 17
	revisionAnnotation                              = "deployment.kubernetes.io/revision"
)

// kindsWithStatus are the built-in kinds whose statusField is a status. Others have data there.
var kindsWithStatus = strings.Fields(`APIService CertificateSigningRequest CronJob CustomResourceDefinition DaemonSet Deployment FlowSchema
	HorizontalPodAutoscaler Ingress Job Namespace Node PersistentVolume PersistentVolumeClaim Pod PodDisruptionBudget PriorityLevelConfiguration
	ReplicaSet ReplicationController ResourceClaim ResourceQuota Service ServiceCIDR StatefulSet ValidatingAdmissionPolicy VolumeAttachment`)

// SameDeclaration reports whether two values differ at most in what Kubernetes maintains, such as the status.
func SameDeclaration(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	return Parse(a).UID != "" && Parse(b).UID != "" && reflect.DeepEqual(declaration(a), declaration(b))
}

func declaration(value []byte) any {
	value = uncompressed(value)
	if envelope, ok := bytes.CutPrefix(value, []byte(protobufMagic)); ok {
		object := message(envelope).field(rawField)
		if hasStatus(envelope) {
			object = object.with(statusField)
		}
		meta := object.field(metadataField)
		declared := slices.DeleteFunc(meta.fields(annotationsField), func(entry message) bool { return string(entry.field(1)) == revisionAnnotation })
		return object.with(metadataField, meta.with(generationField).with(managedField).with(annotationsField, declared...))
	}
	var object map[string]any
	var err error
	if document, ok := bytes.CutPrefix(value, []byte(cborMagic)); ok {
		err = unmarshalCBOR(document, &object)
	} else {
		decoder := json.NewDecoder(bytes.NewReader(value))
		decoder.UseNumber()
		err = decoder.Decode(&object)
	}
	if err != nil {
		return value
	}
	meta, _ := object["metadata"].(map[string]any)
	annotations, _ := meta["annotations"].(map[string]any)
	delete(object, "status")
	delete(meta, "generation")
	delete(meta, "managedFields")
	if delete(annotations, revisionAnnotation); len(annotations) == 0 {
		delete(meta, "annotations")
	}
	return object
}

func hasStatus(envelope message) bool {
	const typeMeta, kind = 1, 2
	return slices.Contains(kindsWithStatus, string(envelope.field(typeMeta).field(kind)))
}

// Redeclare returns an old value of an object as an edit of the present one: with the present status,
// and the next generation. It returns old and false if the values are encrypted, or in different formats.
func Redeclare(old, now []byte) ([]byte, bool) {
	old, now = uncompressed(old), uncompressed(now)
	both := func(magic string) bool {
		return bytes.HasPrefix(old, []byte(magic)) && bytes.HasPrefix(now, []byte(magic))
	}
	switch a, b := Parse(old), Parse(now); {
	case a.UID == "" || b.UID == "" || a.APIVersion != b.APIVersion:
	case both(protobufMagic):
		return append([]byte(protobufMagic), redeclareProtobuf(old[len(protobufMagic):], now[len(protobufMagic):])...), true
	case both(cborMagic):
		if merged, err := redeclareDocument[cbor.RawMessage](old[len(cborMagic):], now[len(cborMagic):], unmarshalCBOR, marshalCBOR); err == nil {
			return append([]byte(cborMagic), merged...), true
		}
	default:
		if merged, err := redeclareDocument[json.RawMessage](old, now, json.Unmarshal, json.Marshal); err == nil {
			return merged, true
		}
	}
	return old, false
}

func redeclareProtobuf(old, now message) message {
	object, present := old.field(rawField), now.field(rawField)
	generation, _ := protowire.ConsumeVarint(present.field(metadataField).field(generationField))
	if generation == 0 && !hasStatus(old) {
		return old
	}
	if generation > 0 {
		meta := protowire.AppendTag(object.field(metadataField).with(generationField), generationField, protowire.VarintType)
		object = object.with(metadataField, protowire.AppendVarint(meta, generation+1))
	}
	if hasStatus(old) {
		object = object.with(statusField, present.fields(statusField)...)
	}
	return old.with(rawField, object)
}

// redeclareDocument keeps the encoding of the fields that it does not change.
func redeclareDocument[Raw ~[]byte](old, now []byte, unmarshal func([]byte, any) error, marshal func(any) ([]byte, error)) (_ []byte, err error) {
	var object, meta map[string]Raw
	var present struct {
		Metadata struct{ Generation int64 }
		Status   Raw
	}
	if err := errors.Join(unmarshal(old, &object), unmarshal(now, &present)); err != nil {
		return nil, err
	}
	if present.Status == nil && present.Metadata.Generation == 0 {
		return old, nil
	}
	if present.Status != nil {
		object["status"] = present.Status
	}
	if generation := present.Metadata.Generation; generation > 0 {
		if err := unmarshal(object["metadata"], &meta); err != nil {
			return nil, err
		}
		if meta["generation"], err = marshal(generation + 1); err != nil {
			return nil, err
		}
		if object["metadata"], err = marshal(meta); err != nil {
			return nil, err
		}
	}
	return marshal(object)
}
