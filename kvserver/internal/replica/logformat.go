package replica

// markCompressed gives the identity compressedFormat before the log can get a compressed entry. The format stays
// after a start without Config.CompressLog, because the log keeps those entries until it is cut.
func (l *local) markCompressed() error {
	if !l.config.CompressLog || l.identity.Format == compressedFormat {
		return nil
	}
	l.identity.Format = compressedFormat
	return l.identity.save(l.config.disk, l.config.Dir)
}
