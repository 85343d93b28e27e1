package provision

import (
	"bytes"
	"debug/elf"
	"debug/macho"
	"encoding/binary"
	"errors"
	"os"
	"strings"
	"testing"
)

// The archive for macOS has a musterd for the workstation beside those for the hosts.
func TestFindProgramsOnMacOS(t *testing.T) {
	t.Chdir(t.TempDir()) // no checkout here
	var native bytes.Buffer
	if err := binary.Write(&native, binary.LittleEndian, macho.FileHeader{Magic: macho.Magic64, Cpu: macho.CpuArm64, Type: macho.TypeExec}); err != nil {
		t.Fatal(err)
	}
	native.Write(make([]byte, 4)) // the reserved end of the header
	forHosts := program(t, elf.EM_AARCH64, "for hosts")
	if err := errors.Join(os.WriteFile("musterd", native.Bytes(), 0o600), os.WriteFile("musterd-linux-arm64", forHosts, 0o600), os.WriteFile("musterctl", forHosts, 0o600)); err != nil {
		t.Fatal(err)
	}
	p := newPrograms(Options{BinaryDir: ".", Reporter: nobody{}})
	for platform, want := range map[string][]byte{"darwin/arm64": native.Bytes(), "arm64": forHosts} {
		if found, err := p.Find(t.Context(), "musterd", "", platform); err != nil || !bytes.Equal(found.Content(), want) {
			t.Errorf("musterd for %s is not the right file: %v", platform, err)
		}
	}
	for name, platform := range map[string]string{"musterd": "darwin/amd64", "musterctl": "darwin/arm64"} {
		if _, err := p.Find(t.Context(), name, "", platform); !errors.Is(err, ErrNoProgram) || !strings.Contains(err.Error(), "for "+platform) {
			t.Errorf("%s for %s: error %v, want that there is none", name, platform, err)
		}
	}
}
