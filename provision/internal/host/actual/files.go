package actual

import (
	_ "embed"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"muster/provision/base/section"
	"muster/provision/remote"
)

// filesScript tells of the files, directories and links that its arguments name. It reads a large
// file once, whatever the number of links to it.
var filesScript = remote.ChecksumFunction + filesSource

//go:embed scripts/files.sh
var filesSource string

func (p *parser) changeFile(name string, change func(*FileFact)) {
	file := p.Files[name]
	change(&file)
	p.Files[name] = file
}

// readFiles reads the output of stat. A link comes a second time, with what it leads to.
func (p *parser) readFiles(s section.Section) error {
	for _, line := range s.Lines() {
		fields := strings.SplitN(line, "|", 5)
		if len(fields) != 5 {
			return fmt.Errorf("stat has printed %q", line)
		}
		mode, err := strconv.ParseUint(fields[1], 8, 32)
		if err != nil {
			return fmt.Errorf("stat has printed %q: %w", line, err)
		}
		p.changeFile(fields[4], func(file *FileFact) {
			file.Type = strings.Replace(fields[0], "regular empty file", "regular file", 1)
			file.Mode, file.Owner, file.Group = fs.FileMode(mode), fields[2], fields[3]
		})
	}
	return nil
}

func (p *parser) readLink(s section.Section) {
	p.changeFile(s.Subject, func(file *FileFact) { file.Target = s.Text() })
}

func (p *parser) readText(s section.Section) {
	p.changeFile(s.Subject, func(file *FileFact) { file.Text = s.Output })
}

// readChecksums reads the output of sha256sum, or that of openssl, which has a star before the name.
func (p *parser) readChecksums(s section.Section) {
	for _, line := range s.Lines() {
		sum, name, _ := strings.Cut(line, " ")
		p.changeFile(strings.TrimLeft(name, " *"), func(file *FileFact) { file.SHA256 = sum })
	}
}

// sumLinks gives the links the checksums of the files that they lead to. The host reports those once.
func (f *Facts) sumLinks() {
	for name, file := range f.Files {
		if file.Target == "" || file.SHA256 != "" {
			continue
		}
		target := file.Target
		if !path.IsAbs(target) {
			target = path.Join(path.Dir(name), target)
		}
		file.SHA256 = f.Files[target].SHA256
		f.Files[name] = file
	}
}

// LacksImage reports whether the container runtime may need an image. If its images are unknown, the one in
// the installed manifest of the member counts as present.
func (f Facts) LacksImage(image, manifest string) bool {
	if f.Failure(CheckImages) != nil && strings.Contains(f.Files[manifest].Text, image) {
		return false
	}
	return !slices.Contains(f.Images, image)
}
