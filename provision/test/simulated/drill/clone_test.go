//go:build linux

package drill

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The repository has the inventories and the certificate directory. The drill does not encrypt the keys, because it signs
// with them. The snapshots of muster backup are artifacts, which every job gets.
var (
	committed = []string{"*.yaml", clusterName + "-pki"}
	artifacts = []string{clusterName + "-backups/" + clusterName + "-*"}
)

// copyMatching copies the files and directories that match patterns.
func (e *episode) copyMatching(from, to string, patterns []string) {
	for _, pattern := range patterns {
		names, _ := fs.Glob(os.DirFS(from), pattern) // the patterns are valid
		for _, name := range names {
			target := filepath.Join(to, name)
			e.must(errors.Join(os.RemoveAll(target), os.MkdirAll(filepath.Dir(target), 0o700), copyTree(filepath.Join(from, name), target)))
		}
	}
}

// inClone runs commands in a clone of a commit, or of the present state if that is empty. The clone takes the place of
// the workstation, so that all paths stay. inClone reports whether the commands have changed a certificate.
func (e *episode) inClone(commit string, pushes bool, run func()) (changed bool) {
	dir := e.workstation.dir
	aside := dir + "-aside"
	e.must(errors.Join(os.Rename(dir, aside), os.Mkdir(dir, 0o700)))
	defer func() { e.must(errors.Join(os.RemoveAll(dir), os.Rename(aside, dir))) }()
	if commit == "" {
		commit = aside
	}
	e.copyMatching(commit, dir, committed)
	e.copyMatching(aside, dir, artifacts)
	before := contents(dir, ".crt")
	run()
	if pushes {
		e.copyMatching(dir, aside, slices.Concat(committed, artifacts))
	}
	return !maps.Equal(before, contents(dir, ".crt"))
}

// contents returns the committed files of a checkout whose names have a suffix.
func contents(dir, suffix string) map[string]string {
	files, checkout := map[string]string{}, os.DirFS(dir)
	for _, pattern := range committed {
		roots, _ := fs.Glob(checkout, pattern)
		for _, root := range roots {
			fs.WalkDir(checkout, root, func(name string, _ fs.DirEntry, _ error) error {
				if text, err := fs.ReadFile(checkout, name); err == nil && strings.HasSuffix(name, suffix) {
					files[name] = string(text)
				}
				return nil
			})
		}
	}
	return files
}

func (e *episode) isPresentState(commit string) bool {
	return maps.Equal(contents(commit, ""), contents(e.workstation.dir, ""))
}

// noteCommit adds the present state to the history of the repository, which begins with the cluster.
func (e *episode) noteCommit() {
	if e.jobs == nil || !exists(e.workstation.pki()) || slices.ContainsFunc(e.commits, e.isPresentState) {
		return
	}
	commit := e.t.TempDir()
	e.copyMatching(e.workstation.dir, commit, committed)
	e.commits = append(e.commits, commit)
}

// outdatedCommit returns an earlier state of the repository; "" if there is none.
func (e *episode) outdatedCommit() string {
	earlier := slices.DeleteFunc(slices.Clone(e.commits), e.isPresentState)
	if len(earlier) == 0 {
		return ""
	}
	return earlier[(int(e.seed)+e.jobsRun)%len(earlier)]
}
