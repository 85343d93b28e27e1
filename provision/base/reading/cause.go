package reading

import "errors"

// Cause is a kind of failure on which a conclusion depends. Unlike the type of an error, it is part of a recorded reading.
type Cause string

func (c Cause) Error() string { return string(c) }

// classified is an error with its causes.
type classified struct {
	error
	causes []Cause
}

func (c classified) Unwrap() []error {
	all := []error{c.error}
	for _, cause := range c.causes {
		all = append(all, cause)
	}
	return all
}

// Because returns an error with the text of err, in which errors.Is also finds some causes.
func Because(err error, causes ...Cause) error {
	if len(causes) == 0 {
		return err
	}
	return classified{err, append(causes[:len(causes):len(causes)], causesOf(err)...)}
}

func causesOf(err error) []Cause {
	c, _ := errors.AsType[classified](err)
	return c.causes
}
