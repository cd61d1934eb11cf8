// Package s3server tests archives against versitygw, a real object storage server, behind a proxy that breaks
// connections. It is a separate module so that Cairn does not depend on that server.
package s3server
