package inventory

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"gopkg.in/ini.v1"

	"muster/pki/pemfile"
)

const credentialsShape = "write the file as ~/.aws/credentials: [default], aws_access_key_id = ..., aws_secret_access_key = ..."

// readStoreKeys reads one profile of the credentials. No problem quotes a line of the file.
func (d *document) readStoreKeys(b *Backup) {
	const f = "backup.credentials"
	b.Credentials = d.expandPath(b.Credentials)
	text, err := os.ReadFile(b.Credentials)
	if err != nil {
		d.keysMissing(b, f, err.Error(), "write the path of a file with the keys for the bucket")
		return
	}
	values, ok := d.chooseProfile(b, profilesIn(decoded(text)))
	if !ok {
		return
	}
	b.keys = "[default]\n"
	for _, key := range []string{"aws_access_key_id", "aws_secret_access_key", "aws_session_token"} {
		switch value := values[key]; {
		case strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' }):
			d.problem(f, fmt.Sprintf("%s in %s has a character that is not ASCII", key, b.Credentials), "type the value again")
		case strings.ContainsAny(value, `#;"'\`):
			b.keys += key + " = `" + value + "`\n"
		case value != "":
			b.keys += key + " = " + value + "\n"
		case key != "aws_session_token":
			d.problem(f, b.Credentials+" has no "+key+" in the profile of the backup", credentialsShape)
		}
	}
	if values["aws_session_token"] != "" {
		d.warn(f, b.Credentials+" has temporary keys, and the backup stops when they expire", "use permanent keys, or the role of the machines")
	}
	if values["endpoint_url"] != "" && b.Endpoint == "" {
		d.warn(f, "endpoint_url in "+b.Credentials+" is not used, so the backup goes to AWS", "write it as backup.endpoint")
	}
	if !d.given("backup.ca") && values["ca_bundle"] != "" && strings.HasPrefix(b.To, "s3://") {
		b.CA = values["ca_bundle"]
		d.readStoreCA(b, f)
	}
}

func (d *document) keysMissing(b *Backup, field, text, hint string) {
	if d.optionalKeys {
		b.missing = new(d.note(field, text, hint))
	} else {
		d.problem(field, text, hint)
	}
}

// profilesIn returns the values of each profile. Keys before the first one are the default profile.
func profilesIn(text []byte) map[string]map[string]string {
	text = []byte(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(text)))
	file, err := ini.LoadSources(ini.LoadOptions{SpaceBeforeInlineComment: true, InsensitiveKeys: true, SkipUnrecognizableLines: true}, text)
	if err != nil {
		return nil
	}
	profiles := map[string]map[string]string{}
	for _, section := range file.Sections() {
		name := strings.TrimPrefix(strings.TrimSpace(section.Name()), "profile ")
		if name == ini.DefaultSection {
			name = "default"
		}
		if len(section.Keys()) > 0 {
			profiles[name] = section.KeysHash()
		}
	}
	return profiles
}

// chooseProfile ignores AWS_PROFILE: all workstations must install the same keys.
func (d *document) chooseProfile(b *Backup, profiles map[string]map[string]string) (map[string]string, bool) {
	names, name := slices.Sorted(maps.Keys(profiles)), cmp.Or(b.Profile, "default")
	if b.Profile == "" && len(names) == 1 {
		name = names[0]
	}
	values, found := profiles[name]
	switch {
	case len(names) == 0:
		d.problem("backup.credentials", b.Credentials+" has no aws_access_key_id", credentialsShape)
	case !found:
		d.keysMissing(b, "backup.profile", fmt.Sprintf("%s has no profile %q", b.Credentials, printable(name)), "write one of these: "+printable(strings.Join(names, ", ")))
	}
	return values, found
}

// readStoreCA keeps only the certificates of the file, which may also have a private key.
func (d *document) readStoreCA(b *Backup, field string) {
	const fix = "write the path of the certificate of the S3 service's CA, in PEM format"
	b.CA = d.expandPath(b.CA)
	text, err := os.ReadFile(b.CA)
	if err != nil {
		d.problem(field, err.Error(), fix)
		return
	}
	text = decoded(text)
	for _, cert := range pemfile.Certificates(text) {
		b.roots += string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))
	}
	if b.roots == "" {
		d.problem(field, b.CA+" has no certificate", fix)
	}
}
