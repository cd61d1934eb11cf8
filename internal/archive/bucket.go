package archive

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"
	_ "golang.org/x/crypto/x509roots/fallback" // certificates of authorities for the container image, which has none
)

// Bucket is a bucket of object storage as a Store. It needs only that a PUT counts completely or not
// at all, and that the next GET and listing see it. Each file is one PUT, without multipart uploads
// and trailing checksums, which many servers refuse.
type Bucket struct {
	client *minio.Client
	http   *http.Client // for what the client can't read
	creds  *credentials.Credentials
	bucket string
	prefix string // "" or ends with '/'
}

// bucketTries is how often a request is sent. Repeating one does no harm.
const bucketTries = 3

// The rights that requests need, as Amazon calls them. deploy/README.md lists them.
const (
	rightWrite          = "s3:PutObject"
	rightRead           = "s3:GetObject and s3:ListBucket" // without the latter Amazon refuses to say that there is no such file
	rightList           = "s3:ListBucket"
	rightDelete         = "s3:DeleteObject"
	rightListVersions   = "s3:ListBucketVersions"
	rightDeleteVersions = "s3:DeleteObjectVersion"
)

// NewBucket returns the store at s3://BUCKET/PREFIX. The endpoint, the region and the credentials come
// from where AWS's own tools look: see settings.go.
func NewBucket(place string) (*Bucket, error) {
	name, prefix, _ := strings.Cut(strings.TrimPrefix(place, bucketScheme), "/")
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	if name == "" {
		return nil, fmt.Errorf("%s names no bucket: it must be s3://BUCKET/PREFIX", place)
	}
	if err := s3utils.CheckValidBucketName(name); err != nil {
		return nil, fmt.Errorf("%s: %w", place, err)
	}
	endpoint, o, err := readSettings()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", place, err)
	}
	o.MaxRetries = bucketTries
	client, err := minio.New(endpoint, o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", place, err)
	}
	return &Bucket{client, &http.Client{Transport: o.Transport}, o.Creds, name, prefix}, nil
}

// String implements Store.
func (b *Bucket) String(name string) string { return bucketScheme + b.bucket + "/" + b.prefix + name }

// Put implements Store.
func (b *Bucket) Put(ctx context.Context, name string, data Contents, fresh bool) error {
	sum := md5.New() // the server refuses what arrives otherwise
	if _, err := data.WriteTo(newPacedWriter(ctx, sum)); err != nil {
		return err
	}
	ctx, moved, stop := withIdleTimeout(ctx)
	defer stop()
	put := func(fresh bool) error {
		o := minio.PutObjectOptions{DisableContentSha256: true, ContentType: "application/octet-stream"}
		if fresh {
			o.SetMatchETagExcept("*") // servers that don't know it replace the file
		}
		body := io.NewSectionReader(watchedContents{data, moved}, 0, data.Size())
		_, err := minio.Core{Client: b.client}.PutObject(ctx, b.bucket, b.prefix+name, body, data.Size(), base64.StdEncoding.EncodeToString(sum.Sum(nil)), "", o)
		return err
	}
	err := put(fresh)
	if fresh && minio.ToErrorResponse(err).StatusCode == http.StatusNotImplemented {
		err = put(false)
	}
	if err != nil && minio.ToErrorResponse(err).StatusCode == 0 {
		return fmt.Errorf("%w: %w", ErrUnknown, b.explain(ctx, err, rightWrite))
	}
	return b.explain(ctx, err, rightWrite)
}

// Get implements Store.
func (b *Bucket) Get(ctx context.Context, name string, offset, size int64) ([]byte, error) {
	return b.GetSame(ctx, File{Name: name}, offset, size)
}

// GetSame implements Store.
func (b *Bucket) GetSame(ctx context.Context, f File, offset, size int64) ([]byte, error) {
	ctx, moved, stop := withIdleTimeout(ctx)
	defer stop()
	var o minio.GetObjectOptions
	if f.MD5 != "" {
		if err := o.SetMatchETag(f.MD5); err != nil {
			return nil, err
		}
	}
	if offset > 0 || size < maxFile {
		if err := o.SetRange(offset, offset+size-1); err != nil {
			return nil, err
		}
	}
	body, _, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.bucket, b.prefix+f.Name, o)
	if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return nil, nil
	}
	if minio.ToErrorResponse(err).StatusCode == http.StatusPreconditionFailed {
		return nil, ErrReplaced
	}
	if err != nil {
		return nil, b.explain(ctx, err, rightRead)
	}
	data, err := io.ReadAll(io.TeeReader(body, moved))
	return data, errors.Join(b.explain(ctx, err, rightRead), body.Close())
}

// List implements Store.
func (b *Bucket) List(ctx context.Context, dir string) ([]File, error) {
	ctx, moved, stop := withIdleTimeout(ctx)
	defer stop()
	var files []File
	for o := range b.client.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: b.prefix + dir}) {
		if moved(); o.Err != nil {
			return nil, b.explain(ctx, o.Err, rightList)
		}
		if name := strings.TrimPrefix(o.Key, b.prefix); name != dir {
			files = append(files, File{Name: name, Size: o.Size, MD5: strings.Trim(o.ETag, `"`)})
		}
	}
	return files, nil
}

// Delete implements Store.
func (b *Bucket) Delete(ctx context.Context, name string) error {
	ctx, _, stop := withIdleTimeout(ctx)
	defer stop()
	return b.refused(ctx, b.client.RemoveObject(ctx, b.bucket, b.prefix+name, minio.RemoveObjectOptions{}), rightDelete)
}

// Purge implements Store. What says that a file was deleted goes last, and only if no older version
// stays: otherwise that one would be the file again.
func (b *Bucket) Purge(ctx context.Context, dir string, wanted func(name string) bool) error {
	var markers []minio.ObjectInfo
	var until time.Time
	var errs error
	kept := map[string]bool{}
	listing, moved, stop := withIdleTimeout(ctx)
	defer stop()
	for o := range b.client.ListObjectsIter(listing, b.bucket, minio.ListObjectsOptions{Prefix: b.prefix + dir, Recursive: true, WithVersions: true}) {
		moved()
		switch {
		case minio.ToErrorResponse(o.Err).StatusCode == http.StatusNotImplemented:
			return nil // a server without versions
		case o.Err != nil:
			return b.explain(listing, o.Err, rightListVersions)
		case !wanted(strings.TrimPrefix(o.Key, b.prefix)):
		case o.IsDeleteMarker:
			markers = append(markers, o)
		case !o.IsLatest:
			locked, err := b.removeVersion(ctx, &o)
			if locked.After(until) {
				until = locked
			}
			errs = errors.Join(errs, err)
			kept[o.Key] = kept[o.Key] || err != nil || !locked.IsZero()
		}
	}
	for _, o := range markers {
		if !kept[o.Key] {
			_, err := b.removeVersion(ctx, &o)
			errs = errors.Join(errs, err)
		}
	}
	if errs == nil && !until.IsZero() {
		return &LockedError{until}
	}
	return errs
}

// removeVersion removes a version of a file. If a lock keeps it, it returns until when.
func (b *Bucket) removeVersion(ctx context.Context, o *minio.ObjectInfo) (locked time.Time, err error) {
	ctx, _, stop := withIdleTimeout(ctx)
	defer stop()
	err = b.refused(ctx, b.client.RemoveObject(ctx, b.bucket, o.Key, minio.RemoveObjectOptions{VersionID: o.VersionID}), rightDeleteVersions)
	if !errors.Is(err, ErrReadOnly) {
		return time.Time{}, err
	}
	if until := b.lockedUntil(ctx, o); until.After(time.Now()) {
		return until, nil
	}
	return time.Time{}, err
}

// lockedUntil returns until when a version is locked; zero = it isn't, or the server doesn't say. The
// client's own method knows only one of the names that servers give to the answer.
func (b *Bucket) lockedUntil(ctx context.Context, o *minio.ObjectInfo) time.Time {
	to, err := b.client.Presign(ctx, http.MethodGet, b.bucket, o.Key, idleTime, url.Values{"retention": {""}, "versionId": {o.VersionID}})
	if err != nil {
		return time.Time{}
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, to.String(), nil)
	if err != nil {
		return time.Time{}
	}
	resp, err := b.http.Do(r)
	if err != nil {
		return time.Time{}
	}
	defer resp.Body.Close()
	var lock struct{ RetainUntilDate time.Time }
	if err := xml.NewDecoder(io.LimitReader(resp.Body, maxMarker)).Decode(&lock); err != nil {
		return time.Time{}
	}
	return lock.RetainUntilDate
}

// explain gives errors of a request the meaning that Store promises. ctx is the request's: the client
// does not say why it ended. right is what the request needs.
func (b *Bucket) explain(ctx context.Context, err error, right string) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	switch r := minio.ToErrorResponse(err); {
	case r.Code == minio.NoSuchKey:
		return fmt.Errorf("%w: %w", fs.ErrNotExist, err)
	case r.StatusCode == http.StatusPreconditionFailed:
		return fmt.Errorf("%w: %w", fs.ErrExist, err)
	default:
		if do := b.advice(r.Code, r.StatusCode, right); do != "" {
			err = fmt.Errorf("%s: %w", do, err)
		}
	}
	return err
}

// advice says what to do about a refusal; "" = nothing is known.
func (b *Bucket) advice(code string, status int, right string) string {
	has, err := b.creds.GetWithContext(nil)
	switch {
	case status == http.StatusForbidden && err == nil && has.AccessKeyID == "":
		return "there are no credentials, such as AWS_ACCESS_KEY_ID"
	case slices.Contains([]string{"ExpiredToken", "InvalidToken", "InvalidAccessKeyId", "SignatureDoesNotMatch"}, code):
		if os.Getenv("AWS_ACCESS_KEY_ID") != "" {
			return "the store refuses the credentials in AWS_ACCESS_KEY_ID: start with new ones, or keep them in ~/.aws/credentials, where nodes notice a change"
		}
		if file := credentialsFile(); file != "" {
			return "the store refuses the credentials: put new ones into " + file + ", where nodes notice a change"
		}
	case code == "AccessDenied":
		return "the credentials lack a right in bucket " + b.bucket + ": this needs " + right
	case status == http.StatusInsufficientStorage, strings.Contains(code, "QuotaExceeded"), strings.Contains(code, "StorageFull"):
		return "the object storage is full"
	case code == "RequestTimeTooSkewed":
		return "set the clock of this machine"
	case code == minio.NoSuchBucket:
		return "create the bucket " + b.bucket + ", or name another"
	}
	return ""
}

// refused is explain for a deletion.
func (b *Bucket) refused(ctx context.Context, err error, right string) error {
	switch minio.ToErrorResponse(err).StatusCode {
	case http.StatusForbidden, http.StatusMethodNotAllowed, http.StatusNotImplemented:
		return fmt.Errorf("%w, which needs the right %s: %w", ErrReadOnly, right, err)
	}
	return b.explain(ctx, err, right)
}
