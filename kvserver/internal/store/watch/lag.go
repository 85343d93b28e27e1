//go:build !lagging_dispatcher

package watch

func beforeDispatch() {}
