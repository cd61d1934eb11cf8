package archive

import (
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

// maxAnswer limits the size of an XML response. It is far larger than one page of a listing.
const maxAnswer = 16 << 20

// version is a noncurrent object version or a delete marker.
type version struct {
	key    string
	id     string
	marker bool // this is a delete marker
	google bool // id is a Google Cloud Storage generation number
}

// Purge implements Store. It removes a delete marker last, and only if no older version remains, because that version
// would become current again.
func (b *Bucket) Purge(ctx context.Context, dir string, wanted func(name string) bool) error {
	versions, err := b.versions(ctx, dir)
	if err != nil {
		return err
	}

	var latestLock time.Time
	var errs error
	kept := map[string]bool{}
	for _, isMarkerPass := range []bool{false, true} {
		for _, v := range versions {
			hidesKeptVersion := v.marker && kept[v.key]
			if v.marker != isMarkerPass || hidesKeptVersion || !wanted(strings.TrimPrefix(v.key, b.prefix)) {
				continue
			}
			lockedUntil, err := b.removeVersion(ctx, v)
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if lockedUntil.After(latestLock) {
				latestLock = lockedUntil
			}
			errs = errors.Join(errs, err)
			if err != nil || !lockedUntil.IsZero() {
				kept[v.key] = true
			}
		}
	}
	if errs == nil && !latestLock.IsZero() {
		return &LockedError{latestLock}
	}
	return errs
}

// versions lists the noncurrent versions and delete markers in a directory.
func (b *Bucket) versions(ctx context.Context, dir string) (all []version, err error) {
	ctx, noteProgress, stop := withIdleTimeout(ctx)
	defer stop()
	for object := range b.client.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: b.prefix + dir, Recursive: true, WithVersions: true}) {
		noteProgress()
		switch {
		case object.Err == nil && (object.IsDeleteMarker || !object.IsLatest):
			all = append(all, version{key: object.Key, id: object.VersionID, marker: object.IsDeleteMarker})
		case object.Err == nil:
		case notImplemented(object.Err):
			return nil, nil // the server does not support versioning
		case strings.HasPrefix(object.Err.Error(), "unrecognized option"): // the MinIO client cannot parse Google's listing, and has no typed error for that
			return b.generations(ctx, dir, noteProgress)
		default:
			return nil, b.explain(ctx, object.Err, rightListVersions)
		}
	}
	if ctx.Err() != nil { // on cancellation, the MinIO client truncates the listing without an error
		return nil, context.Cause(ctx)
	}
	return all, nil
}

// generations implements versions for Google Cloud Storage, which uses its own listing format.
func (b *Bucket) generations(ctx context.Context, dir string, noteProgress func()) (all []version, err error) {
	query := url.Values{"versions": {""}, "prefix": {b.prefix + dir}}
	for {
		var page struct {
			XMLName                          xml.Name `xml:"ListBucketResult"`
			IsTruncated                      bool
			NextMarker, NextGenerationMarker string
			Version, Contents                []struct{ Key, Generation, IsLatest, DeletedTime string }
		}
		if err := b.ask(ctx, http.MethodGet, "", query, &page); err != nil {
			return nil, b.explain(ctx, err, rightListVersions)
		}
		noteProgress()
		errUnknownFormat := fmt.Errorf("the store lists the versions of %s in an unknown format", b.String(dir))
		for _, v := range slices.Concat(page.Version, page.Contents) {
			isNoncurrent := v.IsLatest == "false" || v.IsLatest == "" && v.DeletedTime != ""
			switch {
			case isNoncurrent && v.Generation == "": // a DELETE without a generation would delete the current version
				return nil, errUnknownFormat
			case isNoncurrent:
				all = append(all, version{key: v.Key, id: v.Generation, google: true})
			}
		}
		if !page.IsTruncated {
			return all, nil
		}
		if page.NextMarker == query.Get("marker") && page.NextGenerationMarker == query.Get("generation-marker") {
			return nil, errUnknownFormat
		}

		query.Set("marker", page.NextMarker)
		query.Del("generation-marker")
		if page.NextGenerationMarker != "" {
			query.Set("generation-marker", page.NextGenerationMarker)
		}
	}
}

// removeVersion deletes an object version. If Object Lock prevents that, it returns the end of the retention period.
func (b *Bucket) removeVersion(ctx context.Context, v version) (locked time.Time, err error) {
	ctx, _, stop := withIdleTimeout(ctx)
	defer stop()
	query := url.Values{"versionId": {v.id}}
	if v.google {
		query = url.Values{"generation": {v.id}}
		err = b.ask(ctx, http.MethodDelete, v.key, query, nil)
	} else {
		err = b.client.RemoveObject(ctx, b.bucket, v.key, minio.RemoveObjectOptions{VersionID: v.id})
	}

	if minio.ToErrorResponse(err).StatusCode != 0 { // Amazon refuses a locked version with 403, MinIO with 400
		query.Set("retention", "")
		var lock struct{ RetainUntilDate time.Time } // servers name the root XML element differently, and the MinIO client accepts only one name
		if b.ask(ctx, http.MethodGet, v.key, query, &lock) == nil && lock.RetainUntilDate.After(time.Now()) {
			return lock.RetainUntilDate, nil
		}
	}
	return time.Time{}, b.refused(ctx, err, rightDeleteVersions)
}

// ask sends a request that the MinIO client has no method for, and decodes the XML response into answer unless it is
// nil. It returns an error status as a minio.ErrorResponse.
func (b *Bucket) ask(ctx context.Context, method, key string, query url.Values, answer any) error {
	signedURL, err := b.client.Presign(ctx, method, b.bucket, key, idleTime, query)
	if err != nil {
		return err
	}
	r, err := http.NewRequestWithContext(ctx, method, signedURL.String(), nil)
	if err != nil {
		return err
	}

	resp, err := b.http.Do(r)
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err) // omit the URL, which contains the signature
	}
	defer resp.Body.Close()
	body := xml.NewDecoder(io.LimitReader(resp.Body, maxAnswer))
	if resp.StatusCode >= http.StatusMultipleChoices {
		refusal := minio.ErrorResponse{StatusCode: resp.StatusCode, Message: resp.Status}
		_ = body.Decode(&refusal) // a gateway's error response may not be XML
		return refusal
	}
	if answer == nil {
		return nil
	}
	return body.Decode(answer)
}
