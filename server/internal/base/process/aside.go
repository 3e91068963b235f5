package process

// Aside runs f on another goroutine, and waits for it. So the stack of the caller does not grow. A panic becomes an error.
func (pr *Process) Aside(f func() error) error {
	done := make(chan error, 1)
	go func() {
		var err error
		defer func() { done <- err }()
		defer pr.Recovered("stream", &err)
		err = f()
	}()
	return <-done
}
