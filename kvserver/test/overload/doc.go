// Package overload tests members under large lists, large writes, clients that do not read, and a
// full quota.
package overload
