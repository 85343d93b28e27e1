// Package overload tests members under large lists, large writes, clients that do not read, a
// full quota, and a slow disk.
package overload
