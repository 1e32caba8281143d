package httpapi

import "net/http"

// These routes let a load balancer probe the port to which it sends its traffic.

func (x *exchange) live() error {
	x.respond(http.StatusOK, "text/plain; charset=utf-8", []byte("ok\n"))
	return nil
}

func (x *exchange) primary() error {
	if err := x.server.verdict().NotPrimary; err != nil {
		return err
	}
	return x.ready()
}

func (x *exchange) ready() error {
	serving, err := x.query.flag("serving")
	if err != nil {
		return err
	}
	verdict := x.server.verdict()
	if verdict.NotReady != "" {
		return unavailable.errorf("this node is not ready: %s", verdict.NotReady)
	}
	if problem := verdict.NotServing(); serving && problem != "" {
		return unavailable.errorf("%s", problem)
	}
	return x.live()
}
