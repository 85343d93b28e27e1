package actual

import "strings"

// Endpoints are the URLs at which a member answers. The mark of a member that must be
// restarted has them, because the files of the host describe the next process.
type Endpoints struct{ Client, Metrics string }

func (e Endpoints) String() string { return e.Client + " " + e.Metrics }

func parseEndpoints(text string) Endpoints {
	client, metrics, ok := strings.Cut(strings.TrimSpace(text), " ")
	if !ok { // an older version has left the mark
		return Endpoints{}
	}
	return Endpoints{client, metrics}
}
