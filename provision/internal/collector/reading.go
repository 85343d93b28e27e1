package collector

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"muster/provision/hint"
	"muster/provision/internal/diagnosis"
	"muster/provision/remote"
)

// Reading is the result of one question. The rules of package diagnosis take some readings as they are.
type Reading[T any] = diagnosis.Reading[T]

// The states of a Reading.
const (
	NotAsked = diagnosis.NotAsked
	Present  = diagnosis.Present
	Absent   = diagnosis.Absent
	Failed   = diagnosis.Failed
)

// absence is an error which proves that the subject of a reading does not exist.
type absence struct{ error }

func absent(format string, args ...any) error { return absence{fmt.Errorf(format, args...)} }

// needRoot fails a reading that only root can take.
func needRoot(host *remote.Host) error {
	if problem := host.Privilege().Problem; problem != "" {
		return errors.New("the login user cannot become root: " + problem)
	}
	return nil
}

func readingOf[T any](value T, err error) Reading[T] {
	switch {
	case err == nil:
		return Reading[T]{State: Present, Value: value}
	case errors.As(err, new(absence)):
		return Reading[T]{State: Absent, Error: err.Error()}
	}
	return Reading[T]{State: Failed, Error: err.Error(), Hint: hint.Of(err), NoLogin: noLogin(err)}
}

func noLogin(err error) diagnosis.NoLogin {
	var unreached *remote.UnreachableError
	switch {
	case !errors.As(err, &unreached):
		return diagnosis.NoLogin{}
	case unreached.Bastion:
		return diagnosis.NoLogin{Server: "the bastion " + unreached.Address, Cause: unreached.Cause}
	}
	return diagnosis.NoLogin{Server: unreached.Address, Cause: unreached.Cause}
}

// within returns a context whose cause names its time limit.
func within(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, limit, fmt.Errorf("no answer within %v", limit))
}

func together(tasks ...func()) {
	var all sync.WaitGroup
	for _, task := range tasks {
		all.Go(task)
	}
	all.Wait()
}
