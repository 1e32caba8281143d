package resp

import (
	"errors"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

var (
	errNoAuth    = protocol.Errorf("NOAUTH Authentication required. Send AUTH with a token from kvctl user token, or present a client certificate.")
	errWrongPass = protocol.Errorf("WRONGPASS invalid username-password pair or user is disabled. The password is a token from kvctl user token.")
)

// logOut returns a connection to the identity that it started with.
func (c *conn) logOut() {
	if c.ctx != nil || c.authDeadline.IsZero() { // RESET gives an anonymous client no more time
		c.authDeadline = time.Now().Add(authTimeout)
	}
	c.ctx, c.socket.in.Limits = nil, anonymousLimits
	c.setIdentity(&c.identity.user, "")
	if !c.opts.RequireAuth || len(c.certificates) > 0 {
		_ = c.logIn(executor.Credentials{Certificates: c.certificates}) // the first command reports a failure
	}
}

// logIn leaves the connection as it was if it fails, but closes one that the user has no room for, so that
// pipelined commands do not run under its earlier identity.
func (c *conn) logIn(credentials executor.Credentials) error {
	credentials.Port, credentials.Remote = "redis", c.socket.raw.RemoteAddr().String()
	ctx, err := c.opts.Executor.Authenticate(userlimit.WithConn(c.life, c.socket.raw), credentials)
	if err != nil {
		if errors.Is(err, kverr.Overloaded) {
			c.closing, c.overLimit = true, err
		}
		return err
	}
	c.socket.in.Limits = protocol.Limits{Args: maxArgs, Bytes: txnsize.MaxBulkBytes, RaisedArgs: c.raisedArgs}
	c.ctx, c.usage = ctx, access.From(ctx).Usage
	c.lastLogin.Store(&ctx)
	c.env.Usage, c.env.UserMemory = c.usage, c.usage.Memory(c.opts.Executor.Memory())
	c.accounts.moveTo(c.env.UserMemory)
	c.setIdentity(&c.identity.user, access.From(ctx).Name())
	return nil
}

// authorize checks that the client may send a command. Keys are checked where they are used.
func (c *conn) authorize(name string, right access.Right) protocol.Value {
	if problem := c.requireLogin(); problem.IsError() {
		return problem
	}
	if err := c.opts.Executor.Authorize(c.ctx, name, right); err != nil {
		return command.Failure(err)
	}
	return protocol.Null
}

func (c *conn) requireLogin() protocol.Value {
	if c.ctx != nil {
		return protocol.Null
	}
	switch err := c.logIn(executor.Credentials{Certificates: c.certificates}); {
	case err == nil:
		return protocol.Null
	case len(c.certificates) == 0 && errors.Is(err, kverr.Unauthenticated):
		return errNoAuth
	default:
		return command.Failure(err)
	}
}

func (c *conn) auth(args [][]byte) protocol.Value {
	switch len(args) {
	case 2:
		return c.authenticate(nil, args[1])
	case 3:
		return c.authenticate(args[1], args[2])
	}
	return command.ErrSyntax
}

// authenticate takes a token, which names its user. Clients that have no user name send "default", or
// only the token, in which case user is nil.
// As on every port, the token of a client that has presented a certificate is ignored.
func (c *conn) authenticate(user, token []byte) protocol.Value {
	if len(c.certificates) > 0 {
		if problem := c.authorize("auth", access.Keys); problem.IsError() {
			return problem
		}
		return protocol.OK
	}
	holder, wellFormed := access.Holder(string(token))
	switch {
	case !wellFormed && !c.opts.RequireAuth && string(user) == "default": // as on a Redis without a password
		token = nil
	case !wellFormed && !c.opts.RequireAuth: // some clients continue after this text
		return protocol.Errorf("ERR AUTH <password> called without any password configured for the default user. This node does not authenticate clients.")
	case wellFormed && user != nil && string(user) != "default" && string(user) != holder.Name():
		if !c.opts.RequireAuth {
			return errWrongPass
		}
		token = nil // so that it is refused and audited like any other bad token
	}
	switch err := c.logIn(executor.Credentials{Token: string(token)}); {
	case kverr.IsDenial(err):
		return errWrongPass
	case err != nil:
		return command.Failure(err)
	}
	return protocol.OK
}
