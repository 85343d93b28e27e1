// Package inventories reads, selects, creates and edits the inventory files that a command line names.
package inventories

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"muster/cmd/muster/internal/usage"
	"muster/provision"
	"muster/provision/inventory"
	"muster/templates/shellword"
)

const (
	// DefaultFile is the inventory without --file.
	DefaultFile = "muster.yaml"
	// StandardInput stands for standard input among the files.
	StandardInput = "-"
	// StdinName replaces the file name of an inventory from standard input in messages.
	StdinName = "stdin"
)

// Source is what --file and --cluster select.
type Source struct {
	// Files are inventory files and directories of them.
	Files []string
	// Selected are names of clusters; empty for all.
	Selected []string
	Stdin    io.Reader
}

// InvalidFile is an inventory with problems, beside others that have none.
type InvalidFile struct {
	Name     string
	Problems inventory.Problems
}

func problemsOf(files []InvalidFile) (all inventory.Problems) {
	for _, f := range files {
		all = append(all, f.Problems...)
	}
	return all
}

// Read returns the selected clusters, and the problems of all files together. If --cluster names only clusters
// of valid files, the other files do not count.
func (s Source) Read(opts ...inventory.Option) ([]*inventory.Cluster, []inventory.Warning, error) {
	clusters, invalid, warnings, err := s.ReadValid(opts...)
	if err == nil && len(invalid) > 0 {
		return nil, warnings, problemsOf(invalid)
	}
	return clusters, warnings, err
}

// ReadValid is Read for a command that goes on without the invalid files, if any cluster is left.
func (s Source) ReadValid(opts ...inventory.Option) ([]*inventory.Cluster, []InvalidFile, []inventory.Warning, error) {
	files, err := s.inventoryFiles()
	if err != nil {
		return nil, nil, nil, err
	}
	var all []*inventory.Cluster
	var warnings []inventory.Warning
	var invalid []InvalidFile
	for _, name := range files {
		clusters, w, err := s.readInventory(name, opts...)
		if problems, ok := errors.AsType[inventory.Problems](err); ok {
			invalid = append(invalid, InvalidFile{name, problems})
		} else if err != nil {
			return nil, nil, warnings, err
		}
		all, warnings = append(all, clusters...), append(warnings, w...)
	}
	conflicts := inventory.Together(all)
	all, err = s.selectClusters(all)
	switch {
	case len(invalid) > 0 && (len(all) == 0 || conflicts != nil): // a cluster that is not found may be in such a file
		return nil, nil, warnings, problemsOf(invalid)
	case conflicts != nil:
		return nil, nil, warnings, conflicts
	case len(s.Selected) > 0:
		invalid = nil
	}
	provision.RecallNames(all)
	if isDirectory := !slices.Contains(s.Files, files[0]); err == nil && (len(all)+len(invalid) > 1 || isDirectory) {
		err = s.bind(all)
	}
	return all, invalid, warnings, err
}

// bind tells the clusters how they were named. A job could not read standard input again.
func (s Source) bind(clusters []*inventory.Cluster) error {
	if slices.Contains(s.Files, StandardInput) {
		return nil
	}
	selection := inventory.Selection{Names: s.Selected, Clusters: clusters}
	for _, name := range s.Files {
		path, err := filepath.Abs(name)
		if err != nil {
			return fmt.Errorf("find the path of the inventory: %w", err)
		}
		selection.Files = append(selection.Files, path)
	}
	selection.Bind()
	return nil
}

func (s Source) readInventory(name string, opts ...inventory.Option) ([]*inventory.Cluster, []inventory.Warning, error) {
	source, err := s.openInventory(name)
	if err != nil {
		return nil, nil, err
	}
	defer source.Close()
	if name == StandardInput {
		name = StdinName
	}
	clusters, warnings, err := inventory.LoadAll(name, source, opts...)
	var problems inventory.Problems
	if err != nil && !errors.As(err, &problems) {
		err = usage.Error(err, "pass an inventory with --file, or --file - for standard input")
	}
	return clusters, warnings, err
}

// inventoryFiles returns the files in --file. Those of a directory are sorted by
// name.
func (s Source) inventoryFiles() ([]string, error) {
	var files []string
	for i, name := range s.Files {
		if slices.Contains(s.Files[:i], name) { // a script adds its own --file to a printed command
			continue
		}
		if info, err := os.Stat(name); name == StandardInput || err != nil || !info.IsDir() {
			files = append(files, name)
			continue
		}
		found, err := inDirectory(name)
		if err != nil {
			return nil, usage.Error(fmt.Errorf("read the inventories: %w", err), "pass an inventory file, or a directory of them, with --file")
		}
		files = append(files, found...)
	}
	return files, nil
}

// inDirectory returns the inventories in a directory, not in its subdirectories.
func inDirectory(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var files []string
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); !e.IsDir() && (ext == ".yaml" || ext == ".yml") {
			files = append(files, filepath.Join(dir, e.Name()))
		}
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s has no .yaml or .yml file", dir)
	}
	return files, nil
}

func (s Source) openInventory(name string) (io.ReadCloser, error) {
	if name == StandardInput {
		return io.NopCloser(s.Stdin), nil
	}
	f, err := os.Open(name)
	if err == nil {
		return f, nil
	}
	fix := ""
	if errors.Is(err, fs.ErrNotExist) {
		fix = fmt.Sprintf("pass an inventory with --file, or create one: muster init --file %s root@10.240.0.10", shellword.Quote(name))
	}
	if stem, isYAML := strings.CutSuffix(name, ".yaml"); isYAML {
		if _, err := os.Stat(stem + ".yml"); err == nil {
			fix = fmt.Sprintf("%s.yml exists: pass -f %s, or rename that file", stem, shellword.Quote(stem+".yml"))
		}
	}
	return nil, usage.Error(fmt.Errorf("read the inventory: %w", err), fix)
}

// selectClusters returns the clusters in --cluster.
func (s Source) selectClusters(all []*inventory.Cluster) ([]*inventory.Cluster, error) {
	if len(s.Selected) == 0 {
		return all, nil
	}
	for _, name := range s.Selected {
		if !slices.Contains(Names(all), name) {
			return nil, usage.Error(
				fmt.Errorf("the inventory has no cluster %q", name),
				"choose one of: "+strings.Join(Names(all), ", "))
		}
	}
	return slices.DeleteFunc(all, func(c *inventory.Cluster) bool { return !slices.Contains(s.Selected, c.Name) }), nil
}

// Names returns the names of clusters.
func Names(clusters []*inventory.Cluster) []string {
	names := make([]string, len(clusters))
	for i, c := range clusters {
		names[i] = c.Name
	}
	return names
}
