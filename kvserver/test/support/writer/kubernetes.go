package writer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"muster/kvserver/test/support/kubeworks"
)

// Resource is the path of objects that have the value in an annotation.
type Resource string

// The resources, which may be in different stores.
const (
	ConfigMaps Resource = "/api/v1/namespaces/default/configmaps"
	Events     Resource = "/api/v1/namespaces/default/events"
)

// Through creates each object through the first kube-apiserver that accepts it.
func (r Resource) Through(servers ...kubeworks.Server) Put {
	return func(_ context.Context, name, value string) error {
		body := fmt.Sprintf("metadata: {name: %s, annotations: {value: %q}}\n", name, value)
		if r == Events {
			body += "involvedObject: {namespace: default}\n"
		}
		err := errors.New("there is no kube-apiserver")
		for _, server := range servers {
			if _, err = server(http.MethodPost, string(r), body); err == nil {
				break
			}
		}
		return err
	}
}

// Stored returns what a kube-apiserver lists.
func (r Resource) Stored(server kubeworks.Server) (Writes, error) {
	var list struct {
		Items []struct {
			Metadata struct {
				Name        string
				Annotations struct{ Value string }
			}
		}
	}
	text, err := server(http.MethodGet, string(r), "")
	if err == nil {
		err = json.Unmarshal(text, &list)
	}
	stored := Writes{}
	for _, o := range list.Items {
		stored[o.Metadata.Name] = o.Metadata.Annotations.Value
	}
	return stored, err
}
