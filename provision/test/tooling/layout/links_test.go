package layout

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	link    = regexp.MustCompile(`\]\(([^)#\s]*)(#[^)\s]*)?\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.+)$`)
	dropped = regexp.MustCompile(`[^\w -]`)
)

// anchors are the headings of a page as links name them.
func anchors(text string) map[string]bool {
	found := map[string]bool{}
	for _, h := range heading.FindAllStringSubmatch(text, -1) {
		found["#"+strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-")] = true
	}
	return found
}

func allPages(t *testing.T, root string) (pages []string) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if isBuilt := strings.HasPrefix(entry.Name(), ".") || entry.Name() == "dist"; isBuilt && entry.IsDir() && path != root {
			return fs.SkipDir
		}
		if filepath.Ext(path) == ".md" {
			pages = append(pages, path)
		}
		return nil
	})
	if err != nil || len(pages) < 20 {
		t.Fatalf("only %d pages were found: %v", len(pages), err)
	}
	return pages
}

// Every link from a page to another file leads somewhere.
func TestLinks(t *testing.T) { checkLinks(t, checkout) }

func checkLinks(t *testing.T, root string) {
	t.Helper()
	for _, page := range allPages(t, root) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range link.FindAllStringSubmatch(string(text), -1) {
			if strings.Contains(l[1], "://") {
				continue
			}
			target := filepath.Join(filepath.Dir(page), l[1])
			if l[1] == "" {
				target = page
			}
			content, err := os.ReadFile(target)
			if info, statErr := os.Stat(target); statErr == nil && info.IsDir() {
				continue
			}
			if err != nil || l[2] != "" && !anchors(string(content))[l[2]] {
				t.Errorf("%s: %s%s leads nowhere (%v)", page, l[1], l[2], err)
			}
		}
	}
}

// Released binaries print these places, so they must stay. Package templates checks the anchors of the alerts.
func TestPrintedPlacesStay(t *testing.T) {
	for _, place := range []string{
		"adopt.md", "backup-restore.md", "cluster-down.md#a-lost-control-plane", "kubernetes.md#if-the-script-fails",
		"runbook.md", "security.md", "sizing.md#network", "upgrading.md",
	} {
		page, anchor, _ := strings.Cut(place, "#")
		text, err := os.ReadFile(filepath.Join(checkout, "docs", page))
		if err != nil || anchor != "" && !anchors(string(text))["#"+anchor] {
			t.Errorf("docs/%s is gone (%v)", place, err)
		}
	}
}
