package peerport

import (
	"fmt"
	"io"
	"strconv"
)

// After the opening line both members introduce their data, unless one is still joining and has none.
// The dialing member offers it with a word at the end of its line. The
// listening member then answers "ok LENGTH" and its introduction instead of "ok", and the
// dialing member sends "LENGTH" and its own.
const (
	introducesWord  = "introduces"
	maxIntroduction = 64 << 10
)

// Acquaintance lets two members compare their data before a connection is used.
type Acquaintance interface {
	// Introduce describes the data of this member.
	Introduce() []byte
	// Meet receives the introduction of another member. An error ends the connection.
	Meet(member uint64, introduction []byte) error
}

func sendIntroduction(w io.Writer, prefix string, introduction []byte) error {
	_, err := w.Write(append(fmt.Appendf(nil, "%s%d\n", prefix, len(introduction)), introduction...))
	return err
}

func readIntroduction(r io.Reader, length string) ([]byte, error) {
	n, err := strconv.Atoi(length)
	if err != nil || n < 0 || n > maxIntroduction {
		return nil, fmt.Errorf("%q is not the length of an introduction", length)
	}
	introduction := make([]byte, n)
	if _, err := io.ReadFull(r, introduction); err != nil {
		return nil, fmt.Errorf("read the introduction: %w", err)
	}
	return introduction, nil
}

// accept answers an opening line that has passed all checks.
func accept(conn io.ReadWriter, line opening, self Acquaintance) error {
	answer := accepted
	if line.compressed {
		answer = compressedWord + " " + answer
	}
	if line.framed {
		answer = framedWord + " " + answer
	}
	if !line.introduces || self == nil {
		_, err := conn.Write([]byte(answer + "\n"))
		return err
	}
	if err := sendIntroduction(conn, answer+" ", self.Introduce()); err != nil {
		return err
	}
	length, err := readLine(conn)
	if err != nil {
		return err
	}
	other, err := readIntroduction(conn, length)
	if err != nil {
		return err
	}
	return self.Meet(line.from, other)
}

// reciprocate is the dialing side of accept.
func reciprocate(conn io.ReadWriter, length string, line opening, self Acquaintance) error {
	other, err := readIntroduction(conn, length)
	if err != nil {
		return err
	}
	if err := sendIntroduction(conn, "", self.Introduce()); err != nil {
		return err
	}
	return self.Meet(line.to, other)
}
