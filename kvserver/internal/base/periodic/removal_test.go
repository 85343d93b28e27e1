package periodic

import (
	"testing"
	"testing/synctest"
	"time"
)

// compactor plays compactions on a member that always has requests.
type compactor struct {
	Removal
	requests, revision int64
	urgent             bool
}

func newCompactor() *compactor {
	c := &compactor{}
	c.Load = &Load{Requests: func() int64 { c.requests++; return c.requests }}
	c.Compacted, c.Urgent = func() int64 { return c.revision }, func() bool { return c.urgent }
	c.observe()
	return c
}

// round returns how long a removal takes that has so much work, and its share of the first and of the last tenth of that work.
func (c *compactor) round(stop <-chan struct{}, work time.Duration) (took time.Duration, first, last float64) {
	c.revision += 1000
	began, tenth := time.Now(), work/10
	var shares []float64
	_ = c.Round(stop, func(pause func()) (bool, error) {
		from := time.Now()
		for range tenth / turn {
			<-time.After(turn)
			pause()
		}
		shares = append(shares, float64(tenth)/float64(time.Since(from)))
		return len(shares) == 10, nil
	})
	return time.Since(began), shares[0], shares[9]
}

func TestBacklogSetsThePace(t *testing.T) {
	for _, period := range []time.Duration{10 * time.Second, 5 * time.Minute} {
		for _, percent := range []int{1, 10, 40} { // of the period that is work
			synctest.Test(t, func(t *testing.T) {
				c, work := newCompactor(), period*time.Duration(percent)/100
				var took time.Duration
				var first, last float64
				for range 5 { // the first rounds expect the period of Kubernetes
					<-time.After(period - took)
					took, first, last = c.round(nil, work)
				}
				if took > period*51/100 {
					t.Errorf("%v of work in %v have taken %v", work, period, took)
				}
				if even := max(float64(percent)/50, 1.0/32); first > 1.3*even {
					t.Errorf("%v of work in %v begin with a share of %.2f and end with %.2f, but %.2f is enough", work, period, first, last, even)
				}
			})
		}
	}
}

func TestRemovalDoesNotPause(t *testing.T) {
	stopped := make(chan struct{})
	close(stopped)
	for name, prepare := range map[string]func(*compactor) (stop <-chan struct{}){
		"short of space": func(c *compactor) <-chan struct{} { c.urgent = true; return nil },
		"a client waits": func(c *compactor) <-chan struct{} { c.Load.Hurry(); return nil },
		"no requests":    func(c *compactor) <-chan struct{} { c.Load.Requests = func() int64 { return 0 }; return nil },
		"a stop":         func(*compactor) <-chan struct{} { return stopped },
		"overtaken": func(c *compactor) <-chan struct{} {
			c.Compacted = func() int64 { c.revision++; return c.revision }
			return nil
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newCompactor()
			if took, _, _ := c.round(prepare(c), time.Second); took != time.Second {
				t.Errorf("%s: a second of work has taken %v", name, took)
			}
		})
	}
}
