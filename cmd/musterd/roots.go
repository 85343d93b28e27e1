package main

// A container may have no root certificates, and needs them for the store of the continuous backup.
import _ "golang.org/x/crypto/x509roots/fallback"
