// Package backup has the commands backup, with its subcommands, and restore.
package backup
