// Package scratch makes temporary files and directories that are deleted when the process ends,
// also by SIGKILL or SIGPIPE. They hold decrypted data and keys.
package scratch

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
)

// File creates an empty file as os.CreateTemp does, and passes it to Take.
func File(pattern string) (path string, remove func(), err error) { return fileIn("", pattern) }

// Secret is File for a key, which stays in memory if the system has /dev/shm.
func Secret() (path string, remove func(), err error) {
	const pattern = "muster-key-"
	if path, remove, err = fileIn("/dev/shm", pattern); err != nil {
		return File(pattern)
	}
	return path, remove, nil
}

func fileIn(dir, pattern string) (path string, remove func(), err error) {
	file, err := os.CreateTemp(dir, pattern)
	if err != nil {
		return "", nil, err
	}
	defer file.Close()
	return Take(file.Name())
}

// Take makes a file temporary. Processes of this user can open it at the returned path until remove
// is called. With /proc the file loses its name, so that not even a power failure leaves it behind.
func Take(name string) (path string, remove func(), err error) {
	file, err := os.Open(name)
	if err != nil {
		return "", nil, err
	}
	pid, _ := os.Readlink("/proc/self") // differs from os.Getpid if /proc is of another PID namespace
	path = fmt.Sprintf("/proc/%s/fd/%d", pid, file.Fd())
	if _, err := os.Stat(path); err == nil && os.Remove(name) == nil {
		return path, func() { file.Close() }, nil
	}
	file.Close()
	return name, guard(name), nil
}

// Dir creates a directory as os.MkdirTemp does.
func Dir(parent, pattern string) (dir string, remove func(), err error) {
	if dir, err = os.MkdirTemp(parent, pattern); err != nil {
		return "", nil, err
	}
	return dir, guard(dir), nil
}

// guardScript waits for the end of its input. The second attempt is for files that a dying child
// process has created during the first.
const guardScript = `trap '' HUP INT QUIT TERM; read -r _; rm -rf -- "$1" || { sleep 1; rm -rf -- "$1"; }`

// guard starts a shell that deletes a path when this process ends. Without a shell, only remove does.
func guard(path string) (remove func()) {
	shell := exec.Command("/bin/sh", "-c", guardScript, "muster-scratch", path)
	shell.SysProcAttr = detached()
	input, err := shell.StdinPipe()
	if err == nil {
		err = shell.Start()
	}
	return sync.OnceFunc(func() {
		_ = os.RemoveAll(path) // the shell tries again
		if err == nil {
			_ = input.Close()
			_ = shell.Wait()
		}
	})
}

// Run runs a program that writes into a Dir. On Linux the program ends with this process, so that
// it cannot create the directory again.
func Run(program *exec.Cmd) error {
	runtime.LockOSThread() // Linux sends the signal when the starting thread ends
	defer runtime.UnlockOSThread()
	program.SysProcAttr = attached()
	return program.Run()
}
