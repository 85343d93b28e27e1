package actual

import (
	"strings"
	"testing"
)

func TestWhatIsInMemory(t *testing.T) {
	const (
		sized, usual, disk = " 4096 500 9000 400 400", " 4096 9000 9000 8000 8000", " 4096 70000 20000 600 500"
		tmpfs, overlay     = "1021994", "794c7630"
	)
	for name, c := range map[string]struct {
		line string
		want bool
	}{
		"a disk":                        {",rw,type=ext4,|ef53" + disk + "|" + tmpfs + sized + ",|", false},
		"a tmpfs":                       {",rw,type=tmpfs,|" + tmpfs + sized + "||", true},
		"a ramfs":                       {",rw,type=ramfs,|858458f6 4096 0 0 0 0||", true},
		"a disk below /run":             {",rw,type=tmpfs,|ef53" + disk + "||", false},
		"a RAM disk":                    {",rw,type=ext4,|ef53" + disk + "||ef53" + disk + ",", true},
		"no statfs":                     {",rw,type=tmpfs,|||", true},
		"an overlay on a tmpfs":         {",,|" + overlay + sized + "|" + tmpfs + usual + "," + tmpfs + sized + ",|", true},
		"an overlay on a hidden tmpfs":  {",,|" + overlay + usual + "||", true},
		"a hidden tmpfs with a size":    {",,|" + overlay + " 4096 500 9995 400 400||", true},
		"an overlay on a RAM disk":      {",,|" + overlay + disk + "||ef53" + disk + ",", true},
		"an overlay on a hidden disk":   {",,|" + overlay + disk + "|" + tmpfs + usual + ",|", false},
		"its disk is on top of a tmpfs": {",,|" + overlay + disk + "|ef53" + disk + ",|", false},
	} {
		fields := strings.Split(c.line, "|") // the options and the statfs of the directory, each tmpfs, each RAM disk
		lines := strings.NewReplacer(",", "\n").Replace
		text := "@memory\nMemTotal:   80000 kB\n@tmpfs\n" + lines(fields[2]) + "@ram-disks\n" + lines(fields[3]) +
			"@stored-on record\n" + fields[0] + "\n" + fields[1]
		if got := mustParse(t, text).Restrictions.RecordInMemory; got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
