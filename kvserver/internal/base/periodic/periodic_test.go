package periodic

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestMomentsDoNotDependOnTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		midnight, done := time.Now(), make(chan struct{})
		time.AfterFunc(6900*time.Millisecond, func() { close(done) })
		<-time.After(300 * time.Millisecond)
		var seconds []float64
		for now := range Every(done, time.Second) {
			seconds = append(seconds, now.Sub(midnight).Seconds())
			<-time.After(1100 * time.Millisecond)
		}
		if !slices.Equal(seconds, []float64{1, 3, 5}) {
			t.Errorf("the moments are %v", seconds)
		}
	})
}
