package kubeobject

import (
	"reflect"
	"slices"

	"github.com/fxamacker/cbor/v2"
)

// unmarshalCBOR accepts the byte strings in which Kubernetes stores text and the names of fields.
func unmarshalCBOR(value []byte, into any) error {
	mode, err := cbor.DecOptions{
		ByteStringToString: cbor.ByteStringToStringAllowed, FieldNameByteString: cbor.FieldNameByteStringAllowed, MaxNestedLevels: 10_000,
		DefaultMapType: reflect.TypeFor[map[string]any](), DefaultByteStringType: reflect.TypeFor[string](),
	}.DecMode()
	if err != nil {
		return err
	}
	return mode.Unmarshal(value, into)
}

func marshalCBOR(value any) ([]byte, error) {
	mode, err := cbor.EncOptions{Sort: cbor.SortBytewiseLexical, String: cbor.StringToByteString}.EncMode()
	if err != nil {
		return nil, err
	}
	return mode.Marshal(value)
}

// parseDocument reads JSON or CBOR.
func parseDocument(value []byte, unmarshal func([]byte, any) error) Object {
	var stored struct {
		APIVersion, Kind string
		Metadata         struct {
			UID, DeletionTimestamp string
			OwnerReferences        []Owner
			Annotations            map[string]string
		}
	}
	if unmarshal(value, &stored) != nil {
		return Object{}
	}
	meta := stored.Metadata
	o := Object{UID: meta.UID, Owners: meta.OwnerReferences, Deleting: meta.DeletionTimestamp != "", APIVersion: stored.APIVersion}
	var builtIn struct {
		Type     string
		Revision uint64
		Status   struct {
			Phase      string
			Conditions []condition
		}
		Spec struct {
			ClusterIP, VolumeName, PersistentVolumeReclaimPolicy, Group, RestartPolicy string
			Selector                                                                   map[string]any

			ClusterIPs                           []string
			HealthCheckNodePort, Replicas        uint64
			Ports                                []struct{ NodePort uint64 }
			ClaimRef                             Reference
			Versions                             []struct{ Name string }
			PersistentVolumeClaimRetentionPolicy struct{ WhenScaled string }
		}
	}
	if unmarshal(value, &builtIn) != nil { // a custom resource can have these fields with other types
		return o
	}
	switch spec := builtIn.Spec; stored.APIVersion + " " + stored.Kind {
	case "v1 Service":
		ports := []uint64{spec.HealthCheckNodePort}
		for _, port := range spec.Ports {
			ports = append(ports, port.NodePort)
		}
		o.Addresses, o.Selects = addresses(spec.ClusterIP, spec.ClusterIPs, ports), len(spec.Selector) > 0
	case "batch/v1 Job":
		o.Unfinished = !slices.ContainsFunc(builtIn.Status.Conditions, condition.endsJob)
	case "v1 Pod":
		o.Unfinished = podUnfinished(spec.RestartPolicy, builtIn.Status.Phase)
	case "v1 PersistentVolumeClaim":
		o.Volume = spec.VolumeName
	case "v1 PersistentVolume":
		o.Claim, o.Retained = spec.ClaimRef, spec.PersistentVolumeReclaimPolicy == "Retain"
	case "v1 Secret":
		o.Account = account(builtIn.Type, meta.Annotations)
	case "apps/v1 ReplicaSet":
		o.Rollout = rolloutOf(meta.Annotations)
	case "apps/v1 ControllerRevision":
		o.Rollout = builtIn.Revision
	case "apps/v1 StatefulSet":
		o.Replicas, o.DeletesClaims = spec.Replicas, spec.PersistentVolumeClaimRetentionPolicy.WhenScaled == "Delete"
	case "apiextensions.k8s.io/v1 CustomResourceDefinition", "apiextensions.k8s.io/v1beta1 CustomResourceDefinition":
		for _, version := range spec.Versions {
			o.Versions = append(o.Versions, spec.Group+"/"+version.Name)
		}
	}
	return o
}
