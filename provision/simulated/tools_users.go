package simulated

import (
	"errors"
	"strconv"
)

// setprivTool is setpriv --reuid USER [--regid GROUP] [--init-groups|--clear-groups] COMMAND...
// The command has the groups of the user's account.
func setprivTool(c *call) error {
	f := c.flags()
	f.SetInterspersed(false)
	user, group := f.String("reuid", c.files.user, ""), f.String("regid", "0", "")
	f.Bool("init-groups", false, "")
	f.Bool("clear-groups", false, "")
	if err := c.parse(f); err != nil {
		return err
	}
	// The kernel takes any number, also one without an account.
	isNumber := func(id string) bool { _, err := strconv.ParseUint(id, 10, 32); return err == nil }
	if account, ok := c.files.accounts.user(*user); ok {
		*user = account.Name
	} else if !isNumber(*user) {
		return c.fail(1, "failed to parse reuid: '%s'", *user)
	}
	if _, ok := c.files.accounts.group(*group); !ok && !isNumber(*group) {
		return c.fail(1, "failed to parse regid: '%s'", *group)
	}
	switch {
	case f.NArg() == 0:
		return c.fail(1, "No program specified")
	case c.files.user != "root" && *user != c.files.user:
		return c.fail(exitNotFound, "setresuid failed: Operation not permitted")
	}
	return c.nested(&userShell{host: c.host, files: c.files.as(*user), env: c.environment()}, f.Args())
}

// runuserTool is runuser -u USER -- COMMAND...
func runuserTool(c *call) error {
	f := c.flags()
	user := f.StringP("user", "u", "root", "")
	if err := errors.Join(c.mustBeRoot(), c.parse(f)); err != nil {
		return err
	}
	if _, ok := c.files.accounts.user(*user); !ok {
		return c.fail(1, "user %s does not exist", *user)
	}
	if f.NArg() == 0 {
		return c.fail(1, "no command was specified")
	}
	return c.nested(newUserShell(c.host, *user), f.Args())
}
