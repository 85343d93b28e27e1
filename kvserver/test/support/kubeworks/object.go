package kubeworks

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
)

// object has the fields of all kinds that the check reads.
type object struct {
	Metadata struct {
		Name, Namespace, UID, DeletionTimestamp string
		Generation                              int
		Labels                                  map[string]string
	}
	Spec struct {
		Replicas int
		Selector map[string]any
	}
	Status struct {
		ObservedGeneration, Replicas, UpdatedReplicas, ReadyReplicas int
		Conditions                                                   []struct{ Type, Status, LastTransitionTime string }
	}
	Endpoints []struct {
		Conditions struct{ Ready bool }
		TargetRef  struct{ UID string }
	}
}

func (o object) String() string { return o.Metadata.Namespace + "/" + o.Metadata.Name }

// since returns since when a condition holds; empty if it does not.
func (o object) since(condition string) string {
	for _, c := range o.Status.Conditions {
		if c.Type == condition && c.Status == "True" {
			return cmp.Or(c.LastTransitionTime, "unknown")
		}
	}
	return ""
}

func (o object) has(namespace string, labels map[string]any) bool {
	for name, value := range labels {
		if o.Metadata.Labels[name] != value {
			return false
		}
	}
	return o.Metadata.Namespace == namespace
}

func (s Server) list(path string) ([]object, error) {
	var list struct{ Items []object }
	text, err := s(http.MethodGet, path, "")
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	return list.Items, err
}

func (s Server) names(path string) (names []string, err error) {
	all, err := s.list(path)
	for _, o := range all {
		names = append(names, o.Metadata.Name)
	}
	slices.Sort(names)
	return names, err
}
