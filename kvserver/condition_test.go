package kvserver

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"muster/kvserver/report"
)

func TestConditionHasTheSlowRequests(t *testing.T) {
	t.Parallel()
	config := single(t)
	config.WarningUnaryRequestDuration = 1
	url := "http://" + running(t, config).ClientAddrs()[0].String()
	put, err := http.Post(url+"/v3/kv/put", "application/json", strings.NewReader(`{"key":"aw=="}`))
	if err != nil {
		t.Fatal(err)
	}
	defer put.Body.Close()
	response, err := http.Get(url + report.ConditionPath)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var c report.Condition
	err = json.NewDecoder(response.Body).Decode(&c)
	if err != nil || c.Leader != c.Member || c.Started.IsZero() || c.Sync == 0 || len(c.SlowPeriods) != 1 {
		t.Errorf("%+v, %v", c, err)
	}
}
