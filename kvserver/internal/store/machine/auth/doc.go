// Package auth contains the users, their roles, and the permissions of the roles. It
// stores the bcrypt hashes of passwords, but does not check passwords or tokens: a
// user is authenticated before a request is proposed, and the permissions are checked
// when it is applied.
//
// The rules are those of etcd 3.7 (server/auth/store.go and
// server/etcdserver/apply/auth.go).
package auth

import "errors"

// The texts are etcd's (api/v3rpc/rpctypes/error.go) where it has one.
var (
	// ErrRootUserNotExist is returned when auth is enabled without a user root.
	ErrRootUserNotExist = errors.New("etcdserver: root user does not exist")
	// ErrRootRoleNotExist is returned when auth is enabled and the user root
	// does not have the role root.
	ErrRootRoleNotExist = errors.New("etcdserver: root user does not have root role")
	// ErrUserAlreadyExist is returned when a user is added under a name that is taken.
	ErrUserAlreadyExist = errors.New("etcdserver: user name already exists")
	// ErrUserEmpty is returned when a user has no name, and for a request
	// without a user.
	ErrUserEmpty = errors.New("etcdserver: user name is empty")
	// ErrUserNotFound is returned for a user that does not exist.
	ErrUserNotFound = errors.New("etcdserver: user name not found")
	// ErrRoleAlreadyExist is returned when a role is added under a name that is taken.
	ErrRoleAlreadyExist = errors.New("etcdserver: role name already exists")
	// ErrRoleNotFound is returned for a role that does not exist.
	ErrRoleNotFound = errors.New("etcdserver: role name not found")
	// ErrRoleEmpty is returned when a role has no name.
	ErrRoleEmpty = errors.New("etcdserver: role name is empty")
	// ErrAuthFailed is returned when a user cannot be authenticated.
	ErrAuthFailed = errors.New("etcdserver: authentication failed, invalid user ID or password")
	// ErrNoPassword is returned when a password is not given as a hash.
	ErrNoPassword = errors.New("auth: authentication failed, password was given for no password user")
	// ErrPermissionNotGiven is returned when a role is granted no permission.
	ErrPermissionNotGiven = errors.New("etcdserver: permission not given")
	// ErrPermissionDenied is returned when the user lacks a permission.
	ErrPermissionDenied = errors.New("etcdserver: permission denied")
	// ErrRoleNotGranted is returned when a user does not have the role to revoke.
	ErrRoleNotGranted = errors.New("etcdserver: role is not granted to the user")
	// ErrPermissionNotGranted is returned when a role does not have the permission to
	// revoke.
	ErrPermissionNotGranted = errors.New("etcdserver: permission is not granted to the role")
	// ErrAuthNotEnabled is returned for an authentication while auth is disabled.
	ErrAuthNotEnabled = errors.New("etcdserver: authentication is not enabled")
	// ErrInvalidAuthMgmt is returned for a change that would lock out all users, and
	// for a permission on an empty range.
	ErrInvalidAuthMgmt = errors.New("etcdserver: invalid auth management")
	// ErrAuthOldRevision is returned when users, roles or permissions have changed
	// since the user was authenticated. The request can be tried again.
	ErrAuthOldRevision = errors.New("etcdserver: revision of auth store is old")
)

// Errors are all errors of this package. Each one is a result of a request.
func Errors() []error {
	return []error{
		ErrRootUserNotExist, ErrRootRoleNotExist,
		ErrUserAlreadyExist, ErrUserEmpty, ErrUserNotFound,
		ErrRoleAlreadyExist, ErrRoleNotFound, ErrRoleEmpty,
		ErrAuthFailed, ErrNoPassword,
		ErrPermissionNotGiven, ErrPermissionDenied,
		ErrRoleNotGranted, ErrPermissionNotGranted,
		ErrAuthNotEnabled, ErrInvalidAuthMgmt, ErrAuthOldRevision,
	}
}
