package archive

import (
	"context"
	"crypto/md5"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	_ "golang.org/x/crypto/x509roots/fallback" // root certificates for the container image, which has none

	"cairn/internal/sleep"
)

// Bucket is a Store backed by S3-compatible object storage. It requires only atomic PUTs and read-after-write
// consistency for GETs and listings. Each file is a single PUT, because many servers reject multipart uploads and
// trailing checksums.
type Bucket struct {
	client *minio.Client
	http   *http.Client // for requests whose responses the MinIO client cannot parse
	creds  *credentials.Credentials
	bucket string
	prefix string // "" or ends with '/'
}

const (
	// bucketTries is the maximum number of attempts per request. A PUT is retried only if the store throttled it.
	bucketTries = 3
	// slowDown is the delay before a throttled PUT is retried.
	slowDown = 200 * time.Millisecond
)

// ErrCold means that a file is in cold storage and cannot be read until an operator retrieves it.
var ErrCold = errors.New("the file is in cold storage: retrieve it, and remove the bucket's lifecycle rule that moves files there")

// The IAM permissions that requests need. deploy/README.md lists them.
const (
	rightWrite          = "s3:PutObject"
	rightRead           = "s3:GetObject and s3:ListBucket" // without ListBucket, S3 reports a missing file as access denied
	rightList           = "s3:ListBucket"
	rightDelete         = "s3:DeleteObject"
	rightListVersions   = "s3:ListBucketVersions"
	rightDeleteVersions = "s3:DeleteObjectVersion"
)

// NewBucket returns the store at s3://BUCKET/PREFIX. It takes the endpoint, region and credentials from the standard AWS
// settings; see settings.go and credentials.go. It fetches the credentials when a request needs them.
func NewBucket(place string) (*Bucket, error) {
	name, prefix, _ := strings.Cut(strings.TrimPrefix(place, bucketScheme), "/")
	prefix = strings.Trim(prefix, "/")
	if prefix != "" {
		prefix += "/"
	}
	if name == "" {
		return nil, fmt.Errorf("%s names no bucket: it must be s3://BUCKET/PREFIX", place)
	}
	if err := s3utils.CheckValidBucketName(name); err != nil {
		return nil, &SettingError{fmt.Errorf("%s: %w", place, err)}
	}

	endpoint, options, err := readSettings()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", place, err)
	}
	options.MaxRetries = bucketTries
	options.Transport = listingChecker{options.Transport}
	client, err := minio.New(endpoint, options)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", place, err)
	}
	return &Bucket{client, &http.Client{Transport: options.Transport}, options.Creds, name, prefix}, nil
}

// String implements Store.
func (b *Bucket) String(name string) string { return bucketScheme + b.bucket + "/" + b.prefix + name }

// Put implements Store.
func (b *Bucket) Put(ctx context.Context, name string, data Contents, fresh bool) error {
	sum := md5.New() // the server rejects a body that does not match this checksum
	if _, err := data.WriteTo(newPacedWriter(ctx, sum)); err != nil {
		return err
	}

	ctx, noteProgress, stop := withIdleTimeout(ctx)
	defer stop()
	put := func(fresh bool) error {
		options := minio.PutObjectOptions{DisableContentSha256: true, ContentType: "application/octet-stream"}
		if fresh {
			options.SetMatchETagExcept("*") // servers without conditional writes overwrite the file
		}
		// Hide Seek from the MinIO client. It would retry a PUT with a seekable body without reporting that the first
		// attempt may still take effect.
		body := struct{ io.Reader }{io.NewSectionReader(watchedContents{data, noteProgress}, 0, data.Size())}
		checksum := base64.StdEncoding.EncodeToString(sum.Sum(nil))
		_, err := minio.Core{Client: b.client}.PutObject(ctx, b.bucket, b.prefix+name, body, data.Size(), checksum, "", options)
		return err
	}

	err := put(fresh)
	if fresh && notImplemented(err) {
		fresh = false
		err = put(fresh)
	}
	for try := 1; try < bucketTries && tooFast(err); try++ {
		if sleep.For(ctx, slowDown) != nil {
			break
		}
		err = put(fresh)
	}
	if mayArrive(err) {
		return fmt.Errorf("%w: %w", ErrUnknown, b.explain(ctx, err, rightWrite))
	}
	return b.explain(ctx, err, rightWrite)
}

// notImplemented reports whether the store rejected a request as unsupported.
func notImplemented(err error) bool {
	r := minio.ToErrorResponse(err)
	return r.StatusCode == http.StatusNotImplemented || r.Code == "NotImplemented"
}

// tooFast reports whether the store throttled a request.
func tooFast(err error) bool {
	r := minio.ToErrorResponse(err)
	return r.StatusCode == http.StatusTooManyRequests || strings.HasPrefix(r.Code, "SlowDown")
}

// mayArrive reports whether a failed PUT may still take effect. A gateway can respond with 502, 503 or 504 while the
// store behind it continues to process the request.
func mayArrive(err error) bool {
	if err == nil {
		return false
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" { // the request was never sent
		return false
	}
	if errors.As(err, new(credentialsError)) || errors.As(err, new(*tls.CertificateVerificationError)) { // likewise
		return false
	}

	status := minio.ToErrorResponse(err).StatusCode
	refused := notImplemented(err) || tooFast(err) || status == http.StatusInsufficientStorage
	return status == 0 || status >= http.StatusInternalServerError && !refused
}

// Get implements Store.
func (b *Bucket) Get(ctx context.Context, name string, offset, size int64) ([]byte, error) {
	return b.GetSame(ctx, File{Name: name}, offset, size)
}

// GetSame implements Store.
func (b *Bucket) GetSame(ctx context.Context, f File, offset, size int64) ([]byte, error) {
	ctx, noteProgress, stop := withIdleTimeout(ctx)
	defer stop()
	var options minio.GetObjectOptions
	if f.MD5 != "" {
		if err := options.SetMatchETag(f.MD5); err != nil {
			return nil, err
		}
	}
	if offset > 0 || size < maxFile {
		if err := options.SetRange(offset, offset+size-1); err != nil {
			return nil, err
		}
	}

	body, _, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.bucket, b.prefix+f.Name, options)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return nil, nil
	}
	if minio.ToErrorResponse(err).StatusCode == http.StatusPreconditionFailed {
		return nil, ErrReplaced
	}
	if err != nil {
		return nil, b.explain(ctx, err, rightRead)
	}
	data, err := io.ReadAll(io.TeeReader(body, noteProgress))
	return data, errors.Join(b.explain(ctx, err, rightRead), body.Close())
}

// coldClasses are the storage classes whose objects must be retrieved before they can be read.
var coldClasses = []string{"GLACIER", "DEEP_ARCHIVE"}

// List implements Store.
func (b *Bucket) List(ctx context.Context, dir string) ([]File, error) {
	ctx, noteProgress, stop := withIdleTimeout(ctx)
	defer stop()
	var files []File
	for object := range b.client.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: b.prefix + dir}) {
		noteProgress()
		if object.Err != nil {
			return nil, b.explain(ctx, object.Err, rightList)
		}
		if name := strings.TrimPrefix(object.Key, b.prefix); name != dir {
			files = append(files, File{
				Name: name,
				Size: object.Size,
				MD5:  strings.Trim(object.ETag, `"`),
				Cold: slices.Contains(coldClasses, object.StorageClass),
			})
		}
	}
	if ctx.Err() != nil { // on cancellation, the MinIO client truncates the listing without an error
		return nil, context.Cause(ctx)
	}
	return files, nil
}

// Delete implements Store.
func (b *Bucket) Delete(ctx context.Context, name string) error {
	ctx, _, stop := withIdleTimeout(ctx)
	defer stop()
	return b.refused(ctx, b.client.RemoveObject(ctx, b.bucket, b.prefix+name, minio.RemoveObjectOptions{}), rightDelete)
}

// staleCredentials are the error codes with which a store rejects the credentials themselves.
var staleCredentials = []string{"ExpiredToken", "InvalidToken", "InvalidAccessKeyId", "SignatureDoesNotMatch"}

// explain translates an S3 error into the errors that Store documents, and adds advice. ctx must be the request's
// context, because the MinIO client does not report the cause of a cancellation. right is the permission that the
// request needs.
func (b *Bucket) explain(ctx context.Context, err error, right string) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	switch response := minio.ToErrorResponse(err); {
	case response.Code == minio.NoSuchKey:
		return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	case response.StatusCode == http.StatusPreconditionFailed:
		return fmt.Errorf("%w: %w", fs.ErrExist, err)
	case response.Code == "InvalidObjectState":
		return fmt.Errorf("%w: %w", ErrCold, err)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("set AWS_CA_BUNDLE to a file with the certificate of the server's CA: %w", err)
	default:
		if slices.Contains(staleCredentials, response.Code) {
			b.creds.Expire() // their source may have new ones
		}
		if hint := b.advice(response.Code, response.StatusCode, right); hint != "" {
			err = fmt.Errorf("%s: %w", hint, err)
		}
	}
	return err
}

// advice returns a hint for the operator on how to fix a rejected request, or "" if there is none.
func (b *Bucket) advice(code string, status int, right string) string {
	switch {
	case status == http.StatusForbidden && !slices.Contains(staleCredentials, code) && b.isAnonymous():
		return "there are no credentials, such as AWS_ACCESS_KEY_ID"
	case slices.Contains(staleCredentials, code):
		if os.Getenv("AWS_ACCESS_KEY_ID") != "" {
			return "the store refuses the credentials in AWS_ACCESS_KEY_ID: start with new ones, or keep them in ~/.aws/credentials, where nodes notice a change"
		}
		if file := credentialsFile(); file != "" {
			return "the store refuses the credentials: put new ones into " + file + ", where nodes notice a change"
		}
	case code == "AccessDenied":
		return "the credentials lack a permission for bucket " + b.bucket + ": this needs " + right
	case status == http.StatusInsufficientStorage, strings.Contains(code, "QuotaExceeded"), strings.Contains(code, "StorageFull"):
		return "the object storage is full"
	case code == "RequestTimeTooSkewed":
		return "set the clock of this machine"
	case code == minio.NoSuchBucket: // a restore and a new archive both begin by reading, so the hint must suit both
		return "there is no bucket " + b.bucket + ", and Cairn never creates one: check its name and the endpoint"
	}
	return ""
}

// isAnonymous reports whether requests are unsigned because no credentials are configured.
func (b *Bucket) isAnonymous() bool {
	creds, err := b.creds.GetWithContext(nil)
	return err == nil && creds.AccessKeyID == ""
}

// refused is like explain, but for delete requests. It ignores a missing file, which Google, unlike Amazon, reports as
// an error.
func (b *Bucket) refused(ctx context.Context, err error, right string) error {
	r := minio.ToErrorResponse(err)
	if r.Code == minio.NoSuchKey {
		return nil
	}
	switch r.StatusCode {
	case http.StatusForbidden, http.StatusMethodNotAllowed, http.StatusNotImplemented:
		return fmt.Errorf("%w, which needs the permission %s: %w", ErrReadOnly, right, err)
	}
	return b.explain(ctx, err, right)
}
