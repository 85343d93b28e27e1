package collector

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"muster/provision/internal/etcd/connpool"
	"muster/provision/remote"
)

const v2Timeout = 15 * time.Second

// ReadV2 names the data that a member has in its v2 store, which no snapshot of etcd contains. The
// reading is absent if the member does not serve that API.
func ReadV2(ctx context.Context, host *remote.Host, clientURL string, config *tls.Config) Reading[[]string] {
	ctx, cancel := within(ctx, host.Limit(v2Timeout))
	defer cancel()
	transport := &http.Transport{DialContext: connpool.Through(host).DialContext, TLSClientConfig: config, DisableKeepAlives: true}
	var auth struct{ Enabled bool }
	if err := getV2(ctx, transport, clientURL+"/v2/auth/enable", &auth); err != nil || auth.Enabled {
		return readingOf([]string{"users and roles"}, err)
	}
	var root struct {
		Node struct{ Nodes []struct{ Key string } }
	}
	err := getV2(ctx, transport, clientURL+"/v2/keys/?quorum=true&sorted=true", &root)
	var keys []string
	for _, node := range root.Node.Nodes {
		keys = append(keys, strconv.Quote(node.Key))
	}
	return readingOf(keys, err)
}

func getV2(ctx context.Context, transport *http.Transport, address string, into any) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return fmt.Errorf("get %s: %w", address, err)
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return json.NewDecoder(response.Body).Decode(into)
	case http.StatusNotFound:
		return absent("the v2 API is off")
	}
	return fmt.Errorf("get %s: %s", address, response.Status)
}
