package provision

import (
	"bytes"
	"context"
	"debug/elf"
	"debug/macho"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/client/pkg/v3/fileutil"

	"muster/provision/hint"
	"muster/provision/internal/engine"
	"muster/provision/internal/host/image"
	"muster/provision/remote"
)

// programs finds what is to be installed: where the inventory or the operator
// says, beside the muster executable, or, in a checkout of muster, by making
// it on the spot.
type programs struct {
	binaryDir string
	beside    string // directory of the muster executable
	reporter  engine.Reporter

	mu     sync.Mutex
	found  map[wanted]func() (*remote.Payload, error)
	images map[wanted]func() (builtImage, error)
}

type wanted struct {
	program, source string
	platform
}

// platform is an operating system and an architecture, by Go's names.
type platform struct{ os, arch string }

func (p platform) String() string { return p.os + "/" + p.arch }

// platformOf reads OS/ARCH, or ARCH for Linux.
func platformOf(text string) platform {
	if system, arch, ok := strings.Cut(text, "/"); ok {
		return platform{system, arch}
	}
	return platform{"linux", text}
}

// file is the name of the program among those for several platforms.
func (w wanted) file() string { return w.program + "-" + w.os + "-" + w.arch }

func newPrograms(o Options) *programs {
	p := &programs{binaryDir: o.BinaryDir, reporter: o.Reporter, found: map[wanted]func() (*remote.Payload, error){}, images: map[wanted]func() (builtImage, error){}}
	if executable, err := os.Executable(); err == nil {
		p.beside = realDir(executable)
	}
	return p
}

// realDir returns the directory of the file that a path leads to. On macOS, os.Executable returns
// the link through which the program was started.
func realDir(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	return filepath.Dir(path)
}

// Find implements install.Source. Hosts of one architecture share the payload.
func (p *programs) Find(ctx context.Context, program, source, arch string) (*remote.Payload, error) {
	w := wanted{program, source, platformOf(arch)}
	p.mu.Lock()
	find := p.found[w]
	if find == nil {
		find = sync.OnceValues(func() (*remote.Payload, error) { return p.find(ctx, w) })
		p.found[w] = find
	}
	p.mu.Unlock()
	return find()
}

// builtImage is a container image with its name.
type builtImage struct {
	name    string
	payload *remote.Payload
}

// Image implements install.Source.
func (p *programs) Image(ctx context.Context, source, arch string) (string, *remote.Payload, error) {
	w := wanted{source: source, platform: platformOf(arch)}
	p.mu.Lock()
	build := p.images[w]
	if build == nil {
		build = sync.OnceValues(func() (builtImage, error) { return p.buildImage(ctx, w) })
		p.images[w] = build
	}
	p.mu.Unlock()
	built, err := build()
	return built.name, built.payload, err
}

func (p *programs) buildImage(ctx context.Context, w wanted) (builtImage, error) {
	programs, err := p.imagePrograms(ctx, w.source, w.arch)
	if err != nil {
		return builtImage{}, err
	}
	name := image.Name(version.Version, programs)
	var content bytes.Buffer
	if _, err := image.Write(&content, name, programs); err != nil {
		return builtImage{}, fmt.Errorf("create the image %s: %w", name, err)
	}
	return builtImage{name, remote.NewPayload(content.Bytes())}, nil
}

// imagePrograms are what the image of one architecture holds.
func (p *programs) imagePrograms(ctx context.Context, source, arch string) (image.Programs, error) {
	server, err := p.Find(ctx, "musterd", source, arch)
	if err != nil {
		return image.Programs{}, err
	}
	client, err := p.Find(ctx, "musterctl", "", arch)
	if err != nil {
		return image.Programs{}, err
	}
	return image.Programs{Architecture: arch, Server: server.Content(), Client: client.Content()}, nil
}

// ErrNoProgram is wrapped when a program to install is nowhere to be found.
var ErrNoProgram = errors.New("no binary to install")

func (p *programs) find(ctx context.Context, w wanted) (*remote.Payload, error) {
	if w.source != "" {
		payload, err := load(w.source, w.platform)
		if errors.Is(err, fs.ErrNotExist) {
			err = hint.Add(fmt.Errorf("this command needs server.binary: %w", err),
				"put the etcd of the cluster there, or write its path in the inventory")
		}
		return payload, err
	}
	for _, dir := range p.directories() {
		for _, name := range []string{w.file(), w.program} {
			payload, err := load(filepath.Join(dir, name), w.platform)
			if err == nil {
				return payload, nil
			}
			var other *archError
			if !errors.Is(err, fs.ErrNotExist) && !errors.As(err, &other) {
				return nil, err
			}
		}
		if dir == p.binaryDir {
			return nil, fmt.Errorf("%w: %s has neither %s nor a %s for %s", ErrNoProgram, dir, w.file(), w.program, w.platform)
		}
	}
	root, ok := checkout()
	if !ok {
		return nil, hint.Add(fmt.Errorf("%w: %s for %s is not in the directory of muster, %s", ErrNoProgram, w.program, w.platform, p.beside), fmt.Sprintf("run `make install` in a clone of muster, or pass a directory that has %s with --binary-dir", w.file()))
	}
	return p.build(ctx, root, w)
}

// directories are where programs may be, in the order in which they are looked at.
func (p *programs) directories() (found []string) {
	if p.binaryDir != "" {
		found = append(found, p.binaryDir)
	}
	if p.beside != "" {
		found = append(found, p.beside, filepath.Join(p.beside, "..", "lib", "muster"))
	}
	return found
}

// archError is a program for other machines than the one it is wanted for.
type archError struct {
	path, is string
	want     platform
}

func (e *archError) Error() string {
	return fmt.Sprintf("%s is built for %s, but %s is needed", e.path, e.is, e.want)
}

// load reads a program and makes sure that the platform can run it.
func load(path string, want platform) (*remote.Payload, error) {
	p, err := remote.ReadPayload(path)
	if err != nil {
		return nil, err
	}
	if want.os == "darwin" {
		file, err := macho.NewFile(bytes.NewReader(p.Content()))
		if err != nil {
			return nil, &archError{path, "an operating system other than macOS", want}
		}
		if (map[macho.Cpu]string{macho.CpuAmd64: "amd64", macho.CpuArm64: "arm64"})[file.Cpu] != want.arch {
			return nil, &archError{path, file.Cpu.String(), want}
		}
		return p, nil
	}
	file, err := elf.NewFile(bytes.NewReader(p.Content()))
	if err != nil {
		return nil, &archError{path, "an operating system other than Linux", want}
	}
	machine := map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}[file.Machine]
	if machine != want.arch {
		return nil, &archError{path, file.Machine.String(), want}
	}
	return p, nil
}

// noticeable is how long compiling may take before the operator is told.
const noticeable = time.Second

// build makes the programs from the checkout. The result stays in the user's
// cache: what has not changed is not linked again, and equal sources give
// equal bytes, which a second apply recognizes.
func (p *programs) build(ctx context.Context, root string, w wanted) (*remote.Payload, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, hint.Add(fmt.Errorf("find a cache directory for %s: %w", w.program, err),
			"set XDG_CACHE_HOME, or pass a directory that has the binaries with --binary-dir")
	}
	dir := filepath.Join(cache, "muster", w.os+"-"+w.arch)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("create a directory for %s: %w", w.program, err)
	}
	// One lock for building and reading. The compiler inherits it, so that a
	// killed muster does not let the next one read what is half written.
	lock, err := fileutil.LockFile(filepath.Join(dir, "."+w.program+".lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	defer lock.Close() //nolint:errcheck // the lock goes either way
	slow := time.AfterFunc(noticeable, func() {
		p.reporter.Report(engine.Event{Time: time.Now(), Kind: engine.Note, Step: "programs", Text: fmt.Sprintf("compiling %s for %s; the first time takes a minute or two", w.program, w.platform)})
	})
	defer slow.Stop()
	output := filepath.Join(dir, w.program)
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-tags=grpcnotrace", "-ldflags=-s -w", "-o", output, "./cmd/"+w.program)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS="+w.os, "GOARCH="+w.arch)
	cmd.ExtraFiles = []*os.File{lock.File}
	if text, err := cmd.CombinedOutput(); err != nil {
		if ctx.Err() != nil { // the compiler was killed for it
			return nil, fmt.Errorf("compile %s: %w", w.program, ctx.Err())
		}
		return nil, fmt.Errorf("compile %s in %s: %w: %s", w.program, root, err, strings.TrimSpace(string(text)))
	}
	return load(output, w.platform)
}

// module is the first line of go.mod that makes a directory a checkout.
const module = "module muster"

// checkout finds muster's own source upward from the working directory, or
// from where this program was compiled.
func checkout() (string, bool) {
	var starts []string
	if dir, err := os.Getwd(); err == nil {
		starts = append(starts, dir)
	}
	if executable, err := os.Executable(); err == nil {
		starts = append(starts, realDir(executable))
	}
	for _, dir := range starts {
		for {
			text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
			line, _, _ := strings.Cut(string(text), "\n")
			if err == nil && strings.TrimSpace(line) == module {
				return dir, hasGo()
			}
			parent := filepath.Dir(dir)
			if parent == dir {
				break
			}
			dir = parent
		}
	}
	return "", false
}

func hasGo() bool {
	_, err := exec.LookPath("go")
	return err == nil && runtime.GOOS != "windows"
}

// ImageName is the name that the image of one architecture has on the hosts of a
// stacked cluster. The source is the path of the server that the inventory gives.
func ImageName(ctx context.Context, o Options, source, architecture string) (string, error) {
	programs, err := newPrograms(o.withDefaults()).imagePrograms(ctx, source, architecture)
	if err != nil {
		return "", err
	}
	return image.Name(version.Version, programs), nil
}

// ImageArchitectures are those that an image can be for.
func ImageArchitectures() []string { return []string{"amd64", "arm64"} }

// Image writes the container image of the server and its tools for the
// architectures, Go's names of them, as a tar archive in the OCI image layout. Without
// architectures it is for all that there are programs for.
// It returns the image's name, which follows from its content, and its digest.
func Image(ctx context.Context, o Options, w io.Writer, architectures []string) (name, digest string, err error) {
	found := newPrograms(o.withDefaults())
	available := len(architectures) == 0
	if available {
		architectures = ImageArchitectures()
	}
	var platforms []image.Programs
	var missing error
	for _, architecture := range architectures {
		programs, err := found.imagePrograms(ctx, "", architecture)
		switch {
		case err == nil:
			platforms = append(platforms, programs)
		case available && errors.Is(err, ErrNoProgram):
			missing = err
		default:
			return "", "", err
		}
	}
	if len(platforms) == 0 {
		return "", "", missing
	}
	name = image.Name(version.Version, platforms...)
	if digest, err = image.Write(w, name, platforms...); err != nil {
		return "", "", fmt.Errorf("create the image %s: %w", name, err)
	}
	return name, digest, nil
}
