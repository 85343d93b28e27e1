// Package clock sets the wall clock of one process, and of no other.
//
// Programs ask for the time in the vDSO, a piece of code that the kernel puts into
// every process. Step replaces its function by one that asks the kernel and adds
// an offset. The monotonic clock stays as it is, as when an administrator or NTP
// sets the time.
package clock

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// function is what the vDSO calls clock_gettime.
const function = "__vdso_clock_gettime"

// shifted is clock_gettime for amd64 with an offset, in seconds, to be filled in
// at the end.
var shifted = []byte{
	0xb8, 228, 0, 0, 0, // mov eax, SYS_clock_gettime
	0x0f, 0x05, // syscall
	0x85, 0xff, // test edi, edi
	0x75, 0x07, // jne to ret, unless the clock is CLOCK_REALTIME
	0x48, 0x81, 0x06, 0, 0, 0, 0, // add qword ptr [rsi], offset
	0xc3, // ret
}

const offsetAt = 14

// region is where the vDSO of a process lies.
type region struct{ from, to uint64 }

func find(pid int) (region, error) {
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return region{}, err
	}
	for line := range strings.Lines(string(maps)) {
		if strings.HasSuffix(strings.TrimSpace(line), "[vdso]") {
			var r region
			_, err := fmt.Sscanf(line, "%x-%x", &r.from, &r.to)
			return r, err
		}
	}
	return region{}, errors.New("the process has no vDSO")
}

// Probe returns why clocks cannot be set here, nil if they can.
func Probe() error {
	if runtime.GOARCH != "amd64" {
		return errors.New("it supports only amd64")
	}
	_, _, err := locate()
	return err
}

// locate returns where the function begins in the vDSO, and its first bytes. The
// vDSO is the same in all processes.
func locate() (offset uint64, original []byte, err error) {
	r, err := find(os.Getpid())
	if err != nil {
		return 0, nil, err
	}
	memory, err := os.Open("/proc/self/mem")
	if err != nil {
		return 0, nil, err
	}
	defer memory.Close()
	image := make([]byte, r.to-r.from)
	if _, err := memory.ReadAt(image, int64(r.from)); err != nil {
		return 0, nil, fmt.Errorf("read the vDSO: %w", err)
	}
	file, err := elf.NewFile(bytes.NewReader(image))
	if err != nil {
		return 0, nil, fmt.Errorf("read the vDSO: %w", err)
	}
	symbols, err := file.DynamicSymbols()
	if err != nil {
		return 0, nil, fmt.Errorf("read the vDSO: %w", err)
	}
	for _, symbol := range symbols {
		if symbol.Name == function && symbol.Size >= uint64(len(shifted)) {
			return symbol.Value, image[symbol.Value : symbol.Value+uint64(len(shifted))], nil
		}
	}
	return 0, nil, fmt.Errorf("the vDSO has no function %s that can be replaced", function)
}

// Step moves the wall clock of a process by an offset against the machine's, 0 to
// set it right.
func Step(pid int, offset time.Duration) error {
	at, code, err := locate()
	if err != nil {
		return err
	}
	if offset != 0 {
		code = bytes.Clone(shifted)
		binary.LittleEndian.PutUint32(code[offsetAt:], uint32(int32(offset/time.Second)))
	}
	r, err := find(pid)
	if err != nil {
		return err
	}
	memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", pid), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer memory.Close()
	defer func() { _ = syscall.Kill(pid, syscall.SIGCONT) }()
	if err := stopOutside(pid, r); err != nil {
		return err
	}
	_, err = memory.WriteAt(code, int64(r.from+at))
	return err
}

// stopOutside stops the process while none of its threads is in the vDSO.
func stopOutside(pid int, r region) error {
	for range 100 {
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
			return err
		}
		outside, err := isOutside(pid, r)
		if err != nil || outside {
			return err
		}
		if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
			return err
		}
		<-time.After(time.Millisecond)
	}
	return errors.New("the process does not leave the vDSO")
}

func isOutside(pid int, r region) (bool, error) {
	dir := fmt.Sprintf("/proc/%d/task", pid)
	threads, err := os.ReadDir(dir)
	if err != nil {
		return false, err
	}
	for _, thread := range threads {
		// The last field is the program counter; "running" stands for all when the
		// thread has not stopped yet.
		state, err := os.ReadFile(dir + "/" + thread.Name() + "/syscall")
		if err != nil {
			return false, err
		}
		fields := strings.Fields(string(state))
		counter, err := strconv.ParseUint(strings.TrimPrefix(fields[len(fields)-1], "0x"), 16, 64)
		if err != nil || counter >= r.from && counter < r.to {
			return false, nil //nolint:nilerr // it runs
		}
	}
	return true, nil
}
