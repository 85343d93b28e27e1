package actual

import "strings"

// Endpoints are the URLs at which a member answers. The mark of a member that must be
// restarted has them, because the files of the host describe the next process.
type Endpoints struct{ Client, Metrics string }

func (e Endpoints) String() string { return e.Client + " " + e.Metrics }

func parseEndpoints(text string) Endpoints {
	client, metrics, _ := strings.Cut(strings.TrimSpace(text), " ")
	return Endpoints{client, metrics}
}
