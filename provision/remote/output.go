package remote

import (
	"bufio"
	"bytes"
	"io"
)

// output keeps the first OutputLimit bytes of one output of a script and counts
// the rest. Until the script begins, it has what was printed before.
type output struct {
	b     bytes.Buffer
	begun bool
	lost  int64
	live  io.Writer
}

func (o *output) Write(p []byte) (int, error) {
	length := len(p)
	if !o.begun {
		searched := max(0, o.b.Len()-len(begun))
		o.b.Write(p)
		i := bytes.Index(o.b.Bytes()[searched:], []byte(begun))
		if i < 0 {
			if o.b.Len() > OutputLimit {
				end := bytes.Clone(o.b.Bytes()[o.b.Len()-len(begun):])
				o.b.Reset()
				o.b.Write(end)
			}
			return length, nil
		}
		p = bytes.Clone(o.b.Bytes()[searched+i+len(begun):])
		o.b.Reset()
		o.begun = true
	}
	if o.live != nil && len(p) > 0 {
		_, _ = o.live.Write(p) // a closed terminal must not end the script
	}
	n, _ := o.b.Write(p[:min(len(p), max(0, OutputLimit-o.b.Len()))]) // never fails
	o.lost += int64(len(p) - n)
	return length, nil
}

func (o *output) String() string { return o.b.String() }

// outputReader reads the output of a script without what was printed before.
type outputReader struct {
	r     *bufio.Reader
	begun bool
}

func (o *outputReader) Read(p []byte) (int, error) {
	for !o.begun {
		line, err := o.r.ReadBytes('\n')
		if err != nil {
			return 0, err
		}
		o.begun = bytes.HasSuffix(line, []byte(begun))
	}
	return o.r.Read(p)
}

var _ io.Reader = (*outputReader)(nil)
