package lab

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

var rowsFile = flag.String("lab.rows", "", "file for the rows of the installer in the scoreboard")

// TestInstallerCost measures what the commands that change nothing cost the workstation and three idle hosts
// together. They share this machine, so its counters have all of it.
func TestInstallerCost(t *testing.T) {
	if *rowsFile == "" {
		t.Skip("make bench runs it")
	}
	needHosts(t)
	const rounds, repeats = 3, 5
	var rows strings.Builder
	for column, dir := range map[string]string{"released": *released, "musterd": *programs} {
		t.Run(column, func(t *testing.T) {
			h := up(t, 3)
			muster := func(args ...string) {
				h.must(5*time.Minute, filepath.Join(dir, "muster"), append([]string{args[0], "-f", h.inventory}, args[1:]...)...)
			}
			muster("apply", "--yes")
			muster("status")
			for range rounds {
				for _, command := range [][]string{{"exec", "--", "true"}, {"status"}, {"apply", "--yes"}} {
					before, began := machineCPU(t), time.Now()
					for range repeats {
						muster(command...)
					}
					took, cpu := time.Since(began), machineCPU(t)-before
					name := "installer: " + strings.Replace(strings.Join(command, " "), "--yes", "without changes", 1)
					fmt.Fprintf(&rows, "%s, time\tms\t%s\t%d\n", name, column, took.Milliseconds()/repeats)
					fmt.Fprintf(&rows, "%s, CPU\tms\t%s\t%d\n", name, column, cpu.Milliseconds()/repeats)
				}
			}
		})
	}
	if err := os.WriteFile(*rowsFile, []byte(rows.String()), 0o600); err != nil {
		t.Fatal(err)
	}
}

// machineCPU returns the CPU time of all processes since the boot.
func machineCPU(t *testing.T) time.Duration {
	const tick = 10 * time.Millisecond
	var user, nice, system int64
	text, err := os.ReadFile("/proc/stat")
	if err == nil {
		_, err = fmt.Sscanf(string(text), "cpu %d %d %d", &user, &nice, &system)
	}
	if err != nil {
		t.Fatal(err)
	}
	return time.Duration(user+nice+system) * tick
}
