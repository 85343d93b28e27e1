package archive

import (
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestProbeShowsOnlyRealProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		response, sent := httptest.NewRecorder(), &sentBytes{}
		err := showProgress(response, sent, func() error {
			for range 3 {
				sent.Add(1)
				<-time.After(time.Hour)
			}
			return nil
		})
		if err != nil || response.Body.String() != "   " || !response.Flushed {
			t.Errorf("the client got %q: %v", response.Body, err)
		}
	})
}
