package inventory

// Selection is what a command line has named: the daily job that muster proposes covers the same.
type Selection struct {
	// Files are the absolute paths of inventory files, and of directories of them.
	Files []string
	// Names are those of the clusters; empty for all in the files.
	Names    []string
	Clusters []*Cluster
}

// Bind makes s the Selection of each of its clusters.
func (s *Selection) Bind() {
	for _, c := range s.Clusters {
		c.selection = s
	}
}

// Selection returns nil for a cluster that was named by itself.
func (c *Cluster) Selection() *Selection { return c.selection }
