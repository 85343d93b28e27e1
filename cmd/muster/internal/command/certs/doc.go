// Package certs has the command certs and its subcommands.
package certs
