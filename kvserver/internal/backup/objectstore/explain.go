package objectstore

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"strings"

	"github.com/minio/minio-go/v7"

	"muster/kvserver/hint"
)

// explain classifies an error of an S3 request, and adds the fix.
func explain(err error) error {
	if errors.Is(err, errNoKeys) {
		return errNoKeys // without the URL of the request
	}
	if err == nil || hint.Of(err) != "" {
		return err
	}
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return hint.Add(err, "check the endpoint; for a private CA, name its certificate in backup.ca (musterd: --backup-ca)")
	}
	answer := minio.ToErrorResponse(err)
	if strings.HasPrefix(answer.Code, "KMS.") || strings.Contains(answer.Message, "kms:") {
		return hint.Add(err, "check that the KMS key of the bucket is enabled, and allow kms:GenerateDataKey and kms:Decrypt for it")
	}
	switch answer.Code {
	case "NoSuchKey":
		return fs.ErrNotExist
	case "NoSuchBucket":
		return hint.Add(err, "create the bucket, or correct its name and the endpoint")
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "InvalidToken":
		return hint.Add(unavailable{err}, "correct the keys in the credentials file")
	case "ExpiredToken":
		return hint.Add(unavailable{err}, "put new keys into the credentials file and run muster apply; without such a file, check the role and the clock of the machine")
	case "AccessDenied":
		return hint.Add(err, "check the keys, and give them the bucket policy of docs/backup-restore.md")
	case "InvalidObjectState":
		return hint.Add(err, "the object is in an archive storage class: restore it with aws s3api restore-object, "+
			"and exclude the backup location from the rule that archives objects")
	case "RequestTimeTooSkewed":
		return hint.Add(unavailable{err}, "correct the clock of this machine")
	case "AuthorizationHeaderMalformed", "InvalidRegion", "PermanentRedirect", "IllegalLocationConstraintException":
		return hint.Add(err, "name the region of the bucket in backup.region (musterd: --backup-region)")
	}
	if answer.StatusCode == http.StatusInsufficientStorage || strings.Contains(answer.Code, "QuotaExceeded") {
		return hint.Add(unavailable{err}, "free space at the backup location, or raise its quota")
	}
	if status := answer.StatusCode; status == 0 || status == http.StatusTooManyRequests || status >= http.StatusInternalServerError {
		return hint.Add(fmt.Errorf("%w: %w", ErrUnavailable, err), "check that the S3 service runs, and the endpoint, proxy and firewall")
	}
	return hint.Add(err, "check the endpoint, the keys and the settings of the bucket")
}
