package nosockets

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestASocketEndsTheProcess(t *testing.T) {
	const child = "NOSOCKETS_CHILD"
	if os.Getenv(child) != "" {
		if err := Forbid(); err != nil {
			t.Fatal(err)
		}
		_, err := net.Listen("tcp", "127.0.0.1:0")
		t.Fatalf("the process goes on: %v", err)
	}
	command := exec.Command(os.Args[0], "-test.run", t.Name())
	command.Env = append(os.Environ(), child+"=1")
	output, _ := command.CombinedOutput()
	if !strings.Contains(string(output), "SIGSYS") || !strings.Contains(string(output), "net.Listen") {
		t.Errorf("the process prints:\n%s", output)
	}
}
