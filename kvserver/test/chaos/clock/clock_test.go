package clock_test

import (
	"bufio"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"muster/kvserver/test/chaos/clock"
)

// TestMain lets the test binary print the time for each line that it reads.
func TestMain(m *testing.M) {
	if os.Getenv("TELL_THE_TIME") == "" {
		os.Exit(m.Run())
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		_, _ = os.Stdout.WriteString(strconv.FormatInt(time.Now().Unix(), 10) + "\n")
	}
}

func TestStep(t *testing.T) {
	if err := clock.Probe(); err != nil {
		if os.Getenv("CI") != "" && runtime.GOARCH == "amd64" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	teller := exec.Command(os.Args[0])
	teller.Env = append(os.Environ(), "TELL_THE_TIME=1")
	questions, err := teller.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	answers, err := teller.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := teller.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(answers)
	for _, offset := range []time.Duration{0, time.Hour, -time.Hour, 0} {
		if err := clock.Step(teller.Process.Pid, offset); err != nil {
			t.Fatal(err)
		}
		if _, err := questions.Write([]byte("\n")); err != nil {
			t.Fatal(err)
		}
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		told, err := strconv.ParseInt(strings.TrimSpace(line), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		if off := time.Until(time.Unix(told, 0)) - offset; off.Abs() > 5*time.Second {
			t.Errorf("with an offset of %v the process is %v wrong", offset, off)
		}
	}
	_ = questions.Close()
	if err := teller.Wait(); err != nil {
		t.Error(err)
	}
}
